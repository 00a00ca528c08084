package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/totals"
)

// listRequest is the decoded request for a listing.
type listRequest struct {
	cursor
	limit   int            // of items; 0 for a stream without limit
	timeout time.Duration  // of the whole request; 0 for the default, which applies to each page
	until   time.Time      // when timeout is over
	memory  budget.Context // of the current page
	needed  int64          // the memory that the previous page took

	where     *totals.Plan // nil if there is no filter
	onMisfits api.OnMisfits
	misfits   api.Misfits // of the pages so far

	continued bool                    // the stream has sent a page, or the page is long
	views     *listing.SnapshotStream // of a stream with snapshot
}

// listHandler answers listings.
type listHandler struct {
	cfg    *Config
	store  Store
	bodies *bodies
	access *access
	level  func() feature.Level

	snapshotStreams atomic.Int32 // that are being served
}

// list answers GET /v1/kv.
func (h *listHandler) list(c *echo.Context) error {
	r := c.Request()
	stream := wantsStream(r.Header[api.HeaderAccept])
	l, err := parseListing(r.URL.RawQuery, stream)
	if err != nil {
		return err
	}
	return h.answer(c, l, stream)
}

// filter answers POST /v1/list.
func (h *listHandler) filter(c *echo.Context) error {
	memory := budget.Claim{Pool: h.bodies.memory.Clients}
	defer memory.Release()
	r, err := readRequest(c, h.bodies, &memory, api.DecodeList)
	if err != nil {
		return err
	}
	stream := wantsStream(c.Request().Header[api.HeaderAccept])
	l, err := listingOf(&r, stream, h.level())
	if err != nil {
		return err
	}
	memory.Release() // a request that keeps memory while it waits for more could block others
	return h.answer(c, l, stream)
}

func (h *listHandler) answer(c *echo.Context, l *listRequest, stream bool) error {
	l.memory.Claim.Pool = h.bodies.memory.Clients
	defer l.memory.Claim.Release()
	if l.timeout > 0 {
		l.until = time.Now().Add(l.timeout)
		h.cfg.allowTimeout(c, l.timeout)
	}
	if stream {
		return h.stream(c, l)
	}
	if l.position != nil && l.delimiter == "" && !l.snapshot && c.Request().Header.Get(api.HeaderLongPage) == "true" {
		l.limit, l.continued = api.LongPageItems, true
	}
	res, err := h.page(c.Request(), l, l.limit)
	if err != nil {
		return err
	}
	buf := h.bodies.buffer()
	defer h.bodies.release(buf)
	items, prefixes := l.fold(res.Items)
	items, values := detachItems(items, l.keysOnly)
	*buf = appendPage((*buf)[:0], items, l)
	if len(prefixes) > 0 {
		*buf = appendPrefixes((*buf)[:len(*buf)-len("}\n")], prefixes)
	}
	return h.bodies.writeAnswer(c, &l.memory.Claim, 0, *buf, values)
}

// page reads up to limit items from the Store and advances l.position behind them; it is nil after the last page.
func (h *listHandler) page(r *http.Request, l *listRequest, limit int) (listing.Page, error) {
	low, high := l.bounds()
	if high != nil && bytes.Compare(low, high) >= 0 { // nothing is read
		l.position = nil
		return listing.Page{}, nil
	}
	if err := mayReadRange(r, low, high); err != nil {
		return listing.Page{}, err
	}
	ctx, cancel := context.WithDeadline(r.Context(), cmp.Or(l.until, time.Now().Add(h.cfg.RequestTimeout)))
	defer cancel()
	l.memory.Context = ctx //nolint:fatcontext // it replaces that of the last page, and derives from the request's
	l.memory.Claim.Release()
	q := listing.List{
		Start: low, End: high, Limit: limit, MaxBytes: h.cfg.PageBytes, KeysOnly: l.keysOnly, Reverse: l.reverse, Short: limit > api.MaxListLimit,
		Delimiter: l.delimiter, PrefixBytes: len(l.prefix), Prefix: []byte(l.prefix), Continued: l.continued, Snapshot: l.snapshot, Stream: l.views,
	}
	if l.where != nil {
		q.Filter = &listing.Filter{Where: l.where}
	}
	res, err := listPage(&l.memory, h.store.List, q, &l.needed)
	if err != nil {
		return listing.Page{}, err
	}
	misfits, err := judgeMisfits(res.Misfits, l.onMisfits)
	if err != nil {
		return listing.Page{}, err
	}
	l.misfits.Add(misfits)
	if res.Next, err = nextPosition(res.Next, low, high, l.reverse); err != nil {
		return listing.Page{}, err
	}
	l.position = res.Next
	return res, nil
}

// nextPosition checks where a page of [low, high) says that the next one begins. It returns nil if nothing of the range is left.
func nextPosition(next, low, high []byte, reverse bool) ([]byte, error) {
	if next != nil && !advances(next, low, high, reverse) {
		return nil, errNoProgress // otherwise a client would loop for ever
	}
	if reverse && bytes.Compare(next, low) <= 0 || !reverse && high != nil && bytes.Compare(next, high) >= 0 {
		return nil, nil
	}
	return next, nil
}

// pageReader reads one page of a listing or of a query.
type pageReader func(ctx context.Context, q listing.List) (listing.Page, error)

// listPage waits for admission and reads a page, which takes the memory that it needs from the claim of ctx. After an error the claim has none.
//
// needed is what the previous page of a stream took, and becomes what this one takes. The page waits for a little more than that first:
// a run that ends for lack of memory has cost every node a scan.
func listPage(ctx *budget.Context, read pageReader, q listing.List, needed *int64) (res listing.Page, err error) {
	err = admitted(ctx, admission.Page, traffic.Keys{Pages: 1}, func() (err error) {
		res, err = listWithMemory(ctx, read, q, needed)
		return err
	})
	return res, err
}

func listWithMemory(ctx *budget.Context, read pageReader, q listing.List, needed *int64) (res listing.Page, err error) {
	if ctx.Claim.Wait(ctx, *needed+*needed/8) != nil {
		return listing.Page{}, errNoMemory
	}
	ctx.Claim.Reuse(0)
	err = readWithMemory(ctx, func() (err error) {
		res, err = read(ctx, q)
		return err
	})
	if err != nil {
		ctx.Claim.Release()
		return listing.Page{}, err
	}
	*needed = ctx.Claim.Bytes()
	return res, nil
}

// advances reports whether the page at next leaves out something of the page for [low, high).
func advances(next, low, high []byte, reverse bool) bool {
	if reverse {
		return high == nil || bytes.Compare(next, high) < 0
	}
	return bytes.Compare(next, low) > 0
}

var errNoProgress = errors.New("list: the next page does not start after the current one")

// appendPage appends a page in the JSON format of api.ListPage.
func appendPage(dst []byte, items []keys.Item, l *listRequest) []byte {
	dst = appendPageItems(dst, items, l.keysOnly)
	if l.position != nil {
		dst = append(dst, `,"next_cursor":"`...)
		dst = append(dst, l.encode()...)
		dst = append(dst, '"')
	}
	return append(appendMisfits(dst, l.misfits), "}\n"...)
}

// appendPageItems appends the beginning of a page, up to the end of its items.
func appendPageItems(dst []byte, items []keys.Item, keysOnly bool) []byte {
	dst = append(dst, `{"items":[`...)
	for i := range items {
		if i > 0 {
			dst = append(dst, ',')
		}
		wire := wireItem(&items[i], keysOnly)
		dst = wire.AppendJSON(dst)
	}
	return append(dst, ']')
}

// wireItem returns an item for the response, with its media type only if that protects it. A nil value means that values were not requested.
func wireItem(item *keys.Item, keysOnly bool) api.Item {
	wire := api.Item{Key: item.Key, Value: item.Value, Version: api.Version(item.Version), TTL: item.TTL}
	if keyformat.IsProtected(item.ContentType) {
		wire.ContentType = item.ContentType
	}
	switch {
	case keysOnly:
		wire.Value = nil
		if item.Size >= 0 {
			wire.Size = &item.Size
		}
	case wire.Value == nil:
		wire.Value = []byte{}
	}
	return wire
}
