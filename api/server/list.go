package server

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/budget"
)

// listing is the decoded query of GET /v1/kv.
type listing struct {
	cursor
	limit   int           // of items; 0 for a stream without limit
	timeout time.Duration // of the whole request; 0 for the default, which applies to each page
	end     time.Time     // when timeout is over
	memory  budget.Claim  // for the current page
}

// list answers GET /v1/kv.
func (s *Server) list(c echo.Context) error {
	r := c.Request()
	stream := wantsStream(r.Header[api.HeaderAccept])
	l, err := parseListing(r.URL.RawQuery, stream)
	if err != nil {
		return err
	}
	l.memory.Pool = s.memory.Clients
	defer l.memory.Release()
	if l.timeout > 0 {
		l.end = time.Now().Add(l.timeout)
		s.allowTimeout(c, l.timeout)
	}
	if stream {
		return s.stream(c, l)
	}
	res, err := s.page(r, l, l.limit)
	if err != nil {
		return err
	}
	buf := s.buffer()
	defer s.release(buf)
	items, prefixes := l.fold(res.Items)
	items, values := detachItems(items, l.keysOnly)
	*buf = appendPage((*buf)[:0], items, l)
	if len(prefixes) > 0 {
		*buf = appendPrefixes((*buf)[:len(*buf)-len("}\n")], prefixes)
	}
	return s.writeAnswer(c, &l.memory, 0, *buf, values)
}

// parseListing parses the query of a listing. Errors: *api.InvalidError, *api.LimitError.
func parseListing(rawQuery string, stream bool) (*listing, error) {
	q, err := parseQuery(rawQuery, listParams)
	if err != nil {
		return nil, err
	}
	l := &listing{cursor: cursor{prefix: q.get(api.QueryPrefix), start: q.get(api.QueryStart), end: q.get(api.QueryEnd)}}
	if l.keysOnly, err = q.flag(api.QueryKeysOnly); err != nil {
		return nil, err
	}
	if l.reverse, err = q.flag(api.QueryReverse); err != nil {
		return nil, err
	}
	if l.timeout, err = q.timeout(); err != nil {
		return nil, err
	}
	fallback := api.DefaultListLimit
	if stream {
		fallback = 0
	}
	if l.limit, err = q.count(api.QueryLimit, fallback, 1, api.MaxListLimit); err != nil {
		return nil, err
	}
	if l.delimiter = q.get(api.QueryDelimiter); l.delimiter != "" && stream {
		return nil, invalidParam(api.QueryDelimiter, "is for pages only, not for a stream")
	}
	for _, name := range []string{api.QueryPrefix, api.QueryStart, api.QueryEnd, api.QueryDelimiter} {
		if err := checkLimit("query parameter "+name, len(q.get(name)), api.MaxKeyBytes); err != nil {
			return nil, err
		}
	}
	return l, l.resume(&q)
}

// resume takes position and query from the cursor in q, if there is one. Other parameters must not contradict it.
func (l *listing) resume(q *query) error {
	text := q.get(api.QueryCursor)
	if text == "" {
		return nil
	}
	c, err := decodeCursor(text)
	if err != nil {
		return err
	}
	same := func(name, kept string) bool { return q.get(name) == "" || q.get(name) == kept }
	switch {
	case !same(api.QueryPrefix, c.prefix):
		return errChanged(api.QueryPrefix)
	case !same(api.QueryStart, c.start):
		return errChanged(api.QueryStart)
	case !same(api.QueryEnd, c.end):
		return errChanged(api.QueryEnd)
	case q.get(api.QueryKeysOnly) != "" && l.keysOnly != c.keysOnly:
		return errChanged(api.QueryKeysOnly)
	case !same(api.QueryDelimiter, c.delimiter):
		return errChanged(api.QueryDelimiter)
	case q.get(api.QueryReverse) != "" && l.reverse != c.reverse:
		return errChanged(api.QueryReverse)
	}
	l.cursor = *c
	return nil
}

func errChanged(name string) error {
	return invalidParam(name, "must have the same value as in the request that returned the cursor")
}

// page reads up to limit items from the Store and advances l.position behind them; it is nil after the last page.
func (s *Server) page(r *http.Request, l *listing, limit int) (ListResult, error) {
	low, high := l.bounds()
	if high != nil && bytes.Compare(low, high) >= 0 { // nothing is read
		l.position = nil
		return ListResult{}, nil
	}
	if err := mayReadRange(r, low, high); err != nil {
		return ListResult{}, err
	}
	end := l.end
	if end.IsZero() {
		end = time.Now().Add(s.cfg.RequestTimeout)
	}
	ctx, cancel := context.WithDeadline(r.Context(), end)
	defer cancel()
	l.memory.Release()
	if err := takeMemory(ctx, &l.memory, s.pageMemory(limit, l.keysOnly)); err != nil {
		return ListResult{}, err
	}
	res, err := s.store.List(ctx, ListQuery{
		Start: low, End: high, Limit: limit, MaxBytes: s.cfg.PageBytes, KeysOnly: l.keysOnly, Reverse: l.reverse, Short: limit > api.MaxListLimit,
		Delimiter: l.delimiter, PrefixBytes: len(l.prefix),
	})
	if err != nil {
		return ListResult{}, err
	}
	if res.Next != nil && !advances(res.Next, low, high, l.reverse) {
		return ListResult{}, errNoProgress // otherwise a client would loop for ever
	}
	if l.reverse && bytes.Compare(res.Next, low) <= 0 || !l.reverse && high != nil && bytes.Compare(res.Next, high) >= 0 {
		res.Next = nil
	}
	l.position = res.Next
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
func appendPage(dst []byte, items []Item, l *listing) []byte {
	dst = append(dst, `{"items":[`...)
	for i := range items {
		if i > 0 {
			dst = append(dst, ',')
		}
		wire := wireItem(&items[i], l.keysOnly)
		dst = wire.AppendJSON(dst)
	}
	dst = append(dst, ']')
	if l.position != nil {
		dst = append(dst, `,"next_cursor":"`...)
		dst = append(dst, l.encode()...)
		dst = append(dst, '"')
	}
	return append(dst, "}\n"...)
}

// wireItem returns an item for the response, without its media type. A nil value means that values were not requested.
func wireItem(item *Item, keysOnly bool) api.Item {
	wire := api.Item{Key: item.Key, Value: item.Value, Version: api.Version(item.Version), TTL: item.TTL}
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

// maxPooledBuffer is the size limit for buffers that are reused, in bytes.
const maxPooledBuffer = 1 << 20

func (s *Server) buffer() *[]byte {
	if buf, ok := s.buffers.Get().(*[]byte); ok {
		return buf
	}
	return new([]byte)
}

func (s *Server) release(buf *[]byte) {
	if cap(*buf) <= maxPooledBuffer {
		s.buffers.Put(buf)
	}
}
