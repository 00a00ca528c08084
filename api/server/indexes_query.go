package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/strictjson"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/command"
)

// query answers POST /v1/indexes/NAME/query.
func (h *indexHandler) query(c *echo.Context) error {
	name, err := h.name(c)
	if err != nil {
		return err
	}
	memory := new(budget.Context)
	memory.Claim.Pool = h.bodies.memory.Clients
	defer memory.Claim.Release()
	q, err := readRequest(c, h.bodies, &memory.Claim, api.DecodeIndexQuery)
	if err != nil {
		return err
	}
	err = h.cfg.answerWithin(c, memory, cmp.Or(q.Timeout, h.cfg.RequestTimeout), func() error { return h.answerQuery(c, memory, name, &q) })
	return queryError(name, err)
}

func (h *indexHandler) answerQuery(c *echo.Context, memory *budget.Context, name string, q *api.IndexQuery) error {
	level := h.level()
	where, err := pageFilter(q.Where, q.OnMisfits, level)
	if err != nil {
		return err
	}
	x, cursor, err := h.resolve(memory, senderOf(c.Request()), name, q, where.FilterID())
	if err != nil {
		return err
	}
	page := listing.List{Limit: cmp.Or(q.Limit, api.DefaultListLimit)}
	if level >= feature.Totals {
		page.Filter = &listing.Filter{Where: where}
		if q.Cursor == "" {
			page.Filter.MisfitSpans = x.MisfitSpans(selectionOf(q))
		}
	}
	res, err := h.readPage(memory, x, cursor, page)
	if errors.Is(err, fieldindex.ErrNotFound) {
		return errIndexDropped
	}
	if err != nil {
		return err
	}
	misfits, err := judgeMisfits(res.Misfits, q.OnMisfits)
	if err != nil {
		return err
	}
	c.Response().Header().Set(api.HeaderIndex, strconv.FormatUint(uint64(x.ID), 16))
	buf := h.bodies.buffer()
	defer h.bodies.release(buf)
	items, values := detachItems(res.Items, cursor.keysOnly)
	*buf = appendQueryPage((*buf)[:0], items, x, cursor, misfits)
	return h.bodies.writeAnswer(c, &memory.Claim, 0, *buf, values)
}

// resolve returns the index of a query, and what is left to read of it.
func (h *indexHandler) resolve(ctx context.Context, sender *api.Token, name string, q *api.IndexQuery, filter uint32) (
	*fieldindex.Index, *queryCursor, error,
) {
	cursor := &queryCursor{reverse: q.Reverse, keysOnly: q.KeysOnly, filter: filter}
	if q.Cursor != "" && !cursor.decode(q.Cursor) {
		return nil, nil, &api.InvalidError{Where: "/cursor", Detail: "is not the next_cursor of a query"}
	}
	x, err := h.store.FindIndex(ctx, name, cursor.index)
	if err == nil {
		err = mayQuery(sender, &x.Definition)
	}
	if q.Cursor != "" && (errors.Is(err, fieldindex.ErrNotFound) || err == nil && x.ID != cursor.index) {
		const detail = "belongs to another index than %s, or to one that was dropped; begin the query again without it"
		return nil, nil, &api.InvalidError{Where: "/cursor", Detail: fmt.Sprintf(detail, name)}
	}
	if err != nil {
		return nil, nil, err
	}
	if cursor.filter != filter {
		return nil, nil, invalidMember("cursor", otherFilter)
	}
	return x, cursor, cursor.apply(x, q)
}

// readPage reads a page with the Limit and the Filter of q, and advances the cursor behind it. Its position is nil after the last page.
func (h *indexHandler) readPage(memory *budget.Context, x *fieldindex.Index, cursor *queryCursor, q listing.List) (listing.Page, error) {
	low, high := cursor.rest(x)
	cursor.position = nil
	if bytes.Compare(low, high) >= 0 { // not even a misfit could match
		return listing.Page{}, nil
	}
	memory.Claim.Release()
	read := func(ctx context.Context, q listing.List) (listing.Page, error) { return h.store.QueryIndex(ctx, x, q) }
	q.Start, q.End, q.MaxBytes = low, high, h.cfg.PageBytes
	q.KeysOnly, q.Reverse = cursor.keysOnly, cursor.reverse
	res, err := listPage(memory, read, q, new(int64))
	if err == nil {
		cursor.position, err = nextPosition(res.Next, low, high, cursor.reverse)
	}
	return res, err
}

func queryError(name string, err error) error {
	switch {
	case errors.Is(err, fieldindex.ErrNotFound), errors.Is(err, errIndexDropped):
		return detailed{api.ErrIndexNotFound, fmt.Sprintf(`there is no index %s; "ringkv index list" shows the indexes`, name)}
	case errors.Is(err, fieldindex.ErrBuilding):
		const detail = `a node that leads a partition is still building the index %s; "ringkv index list" shows its progress`
		return detailed{api.ErrIndexBuilding, fmt.Sprintf(detail, name)}
	}
	return indexError(err)
}

// appendQueryPage appends a page in the JSON format of api.QueryPage.
func appendQueryPage(dst []byte, items []keys.Item, x *fieldindex.Index, cursor *queryCursor, misfits api.Misfits) []byte {
	dst = appendPageItems(dst, items, cursor.keysOnly)
	if cursor.position != nil {
		dst = append(append(append(dst, `,"next_cursor":"`...), cursor.encode()...), '"')
	}
	return append(appendIndexPrefix(appendMisfits(dst, misfits), x), "}\n"...)
}

// appendIndexPrefix appends a comma and the member prefix or prefix_b64.
func appendIndexPrefix(dst []byte, x *fieldindex.Index) []byte {
	if text, b64 := textOrBase64(x.Prefix); b64 != "" {
		dst = append(append(dst, `,"prefix_b64":"`...), b64...)
	} else {
		dst = strictjson.AppendEscaped(append(dst, `,"prefix":"`...), text)
	}
	return append(dst, '"')
}

// queryCursorVersion is the first byte of a query's cursor. It differs from that of a listing's.
const queryCursorVersion = 0x81

// queryCursor is the position and the range of a query. Its text is base64url without padding of
//
//	version u8, flags u8, index ID u64, low, high, position (each: uvarint length, bytes), and the end of a listing's cursor
//
// The numbers are big-endian, and the flags are those of a listing's cursor. Forgery is harmless, because every page checks the permission
// for the whole index, and stays within the range of a query that is repeated beside the cursor.
type queryCursor struct {
	index             fieldindex.ID
	low, high         []byte // the positions that the query selects, as Index.CursorBounds returns them
	filter            uint32 // see totals.Plan.FilterID
	keysOnly, reverse bool
	position          []byte // where the next page begins, or with reverse where it ends; empty before the first page
}

func (c *queryCursor) encode() string {
	flags := cursorKeysOnly*codec.BoolByte(c.keysOnly) | cursorReverse*codec.BoolByte(c.reverse)
	b := binary.BigEndian.AppendUint64([]byte{queryCursorVersion, flags}, uint64(c.index))
	b = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(b, c.low), c.high), c.position)
	return sealCursor(b, c.filter)
}

// maxQueryCursorBytes is the length limit for a cursor: three positions, which are shorter than 4 KiB, in base64.
const maxQueryCursorBytes = 16 << 10

// decode accepts only the output of encode.
func (c *queryCursor) decode(text string) bool {
	if len(text) > maxQueryCursorBytes {
		return false
	}
	b, _ := base64.RawURLEncoding.DecodeString(text)
	d := codec.NewDecoder(b)
	_, flags := d.Byte(), d.Byte()
	c.keysOnly, c.reverse = flags&cursorKeysOnly != 0, flags&cursorReverse != 0
	c.index, c.low, c.high, c.position = fieldindex.ID(d.Uint64()), d.Bytes(), d.Bytes(), d.Bytes()
	c.filter = nextFilterID(&d, flags)
	return c.encode() == text && c.index != 0
}

func selectionOf(q *api.IndexQuery) fieldindex.Query {
	return fieldindex.Query{Equal: rawValues(q.Equal), Start: q.Start, End: q.End, Misfits: q.Misfits}
}

// selectionBounds is Index.CursorBounds that refuses a start above the end.
func selectionBounds(x *fieldindex.Index, q fieldindex.Query) (low, high []byte, err error) {
	low, high, err = x.CursorBounds(q)
	if err == nil && q.Start != nil && q.End != nil && bytes.Compare(low, high) > 0 {
		err = invalidMember("start", "is invalid: "+command.StartAboveEnd)
	}
	return low, high, err
}

// apply sets the range of a new query. If the cursor continues one, the members of q must not contradict it.
func (c *queryCursor) apply(x *fieldindex.Index, q *api.IndexQuery) error {
	low, high, err := selectionBounds(x, selectionOf(q))
	if err != nil || q.Cursor == "" {
		c.index, c.low, c.high = x.ID, low, high
		return err
	}
	selects := len(q.Equal) > 0 || q.Start != nil || q.End != nil || q.Misfits
	if selects && !(bytes.Equal(low, c.low) && bytes.Equal(high, c.high)) || q.Reverse && !c.reverse || q.KeysOnly && !c.keysOnly {
		const detail = "belongs to a query with other values of equal, start, end, misfits, reverse or keys_only; send the same, or none"
		return &api.InvalidError{Where: "/cursor", Detail: detail}
	}
	return nil
}

// rest returns the positions that are left to read. They never exceed the range of the query, even if the position was edited.
func (c *queryCursor) rest(x *fieldindex.Index) (low, high []byte) {
	low, high = c.low, x.EndBeforeUnfit(c.low, c.high)
	switch {
	case len(c.position) == 0:
	case c.reverse && bytes.Compare(c.position, high) < 0:
		high = c.position
	case !c.reverse && bytes.Compare(c.position, low) > 0:
		low = c.position
	}
	return low, high
}
