package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/strictjson"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/command"
)

// isIndexQuery reports whether a path is that of a query. Its method is POST, but it writes nothing.
func isIndexQuery(path string) bool {
	rest, ok := strings.CutPrefix(path, api.PathIndexes+"/")
	return ok && strings.HasSuffix(rest, "/"+api.IndexQueryPath)
}

// query answers POST /v1/indexes/NAME/query.
func (h *indexHandler) query(c *echo.Context) error {
	name, err := h.name(c)
	if err != nil {
		return err
	}
	memory := new(budget.Context)
	memory.Claim.Pool = h.bodies.memory.Clients
	defer memory.Claim.Release()
	body, err := h.bodies.readBody(c, h.bodies.jsonBody(), &memory.Claim, nil)
	if err != nil {
		return err
	}
	if len(body) == 0 {
		body = []byte("{}")
	}
	q, err := api.DecodeIndexQuery(body)
	if err != nil {
		return err
	}
	timeout, err := shortenTimeout(c.Request().Header, cmp.Or(q.Timeout, h.cfg.RequestTimeout))
	if err != nil {
		return err
	}
	h.cfg.allowTimeout(c, timeout)
	ctx, cancel := context.WithTimeout(c.Request().Context(), timeout)
	defer cancel()
	memory.Context = ctx
	err = h.answerQuery(c, memory, name, &q)
	if errors.Is(err, errIndexDropped) { // the name may belong to a new index
		err = h.answerQuery(c, memory, name, &q)
	}
	return queryError(name, err)
}

// errIndexDropped is returned when the index of a query turns out to be dropped after this node has found it.
var errIndexDropped = errors.New("the index was dropped")

func (h *indexHandler) answerQuery(c *echo.Context, memory *budget.Context, name string, q *api.IndexQuery) error {
	x, cursor, err := h.resolve(memory, senderOf(c.Request()), name, q)
	if err != nil {
		return err
	}
	res, err := h.readPage(memory, x, cursor, cmp.Or(q.Limit, api.DefaultListLimit))
	if errors.Is(err, fieldindex.ErrNotFound) {
		return errIndexDropped
	}
	if err != nil {
		return err
	}
	buf := h.bodies.buffer()
	defer h.bodies.release(buf)
	items, values := detachItems(res.Items, cursor.keysOnly)
	*buf = appendQueryPage((*buf)[:0], items, x, cursor)
	return h.bodies.writeAnswer(c, &memory.Claim, 0, *buf, values)
}

// resolve returns the index of a query, and what is left to read of it.
func (h *indexHandler) resolve(ctx context.Context, sender *api.Token, name string, q *api.IndexQuery) (*fieldindex.Index, *queryCursor, error) {
	cursor := &queryCursor{reverse: q.Reverse, keysOnly: q.KeysOnly}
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
	return x, cursor, cursor.apply(x, q)
}

// readPage reads up to limit items, and advances the cursor behind them. Its position is nil after the last page.
func (h *indexHandler) readPage(memory *budget.Context, x *fieldindex.Index, cursor *queryCursor, limit int) (listing.Page, error) {
	low, high := cursor.rest()
	cursor.position = nil
	if bytes.Compare(low, high) >= 0 {
		return listing.Page{}, nil
	}
	memory.Claim.Release()
	read := func(ctx context.Context, q listing.List) (listing.Page, error) { return h.store.QueryIndex(ctx, x, q) }
	q := listing.List{Start: low, End: high, Limit: limit, MaxBytes: h.cfg.PageBytes, KeysOnly: cursor.keysOnly, Reverse: cursor.reverse}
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
func appendQueryPage(dst []byte, items []keys.Item, x *fieldindex.Index, cursor *queryCursor) []byte {
	dst = appendPageItems(dst, items, cursor.keysOnly)
	if cursor.position != nil {
		dst = append(append(append(dst, `,"next_cursor":"`...), cursor.encode()...), '"')
	}
	if text, b64 := textOrBase64(x.Prefix); b64 != "" {
		dst = append(append(dst, `,"prefix_b64":"`...), b64...)
	} else {
		dst = strictjson.AppendEscaped(append(dst, `,"prefix":"`...), text)
	}
	return append(dst, "\"}\n"...)
}

// queryCursorVersion is the first byte of a query's cursor. It differs from that of a listing's.
const queryCursorVersion = 0x81

// queryCursor is the position and the range of a query. Its text is base64url without padding of
//
//	version u8, flags u8, index ID u64, low, high, position (each: uvarint length, bytes), CRC32C u32 of all before
//
// The numbers are big-endian, and the flags are those of a listing's cursor. Forgery is harmless, because every page checks the permission
// for the whole index, and stays within the range of a query that is repeated beside the cursor.
type queryCursor struct {
	index             fieldindex.ID
	low, high         []byte // the positions that the query selects
	keysOnly, reverse bool
	position          []byte // where the next page begins, or with reverse where it ends; empty before the first page
}

func (c *queryCursor) encode() string {
	flags := cursorKeysOnly*codec.BoolByte(c.keysOnly) | cursorReverse*codec.BoolByte(c.reverse)
	b := binary.BigEndian.AppendUint64([]byte{queryCursorVersion, flags}, uint64(c.index))
	b = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(b, c.low), c.high), c.position)
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, codec.Checksum(b)))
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
	return c.encode() == text && c.index != 0
}

// apply sets the range of a new query. If the cursor continues one, the members of q must not contradict it.
func (c *queryCursor) apply(x *fieldindex.Index, q *api.IndexQuery) error {
	selection := fieldindex.Query{Start: q.Start, End: q.End, Misfits: q.Misfits}
	for _, value := range q.Equal {
		selection.Equal = append(selection.Equal, value)
	}
	low, high, err := x.Bounds(selection)
	if err == nil && q.Start != nil && q.End != nil && bytes.Compare(low, high) > 0 {
		err = &api.InvalidError{Where: "/start", Detail: "is invalid: " + command.StartAboveEnd}
	}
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
func (c *queryCursor) rest() (low, high []byte) {
	switch {
	case len(c.position) == 0:
	case c.reverse && bytes.Compare(c.position, c.high) < 0:
		return c.low, c.position
	case !c.reverse && bytes.Compare(c.position, c.low) > 0:
		return c.position, c.high
	}
	return c.low, c.high
}
