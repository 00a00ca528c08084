package server

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server/internal/conns"
	"github.com/ringkv/ringkv/cluster/watch"
)

// Watches watches keys. Its methods must be safe for concurrent use.
type Watches interface {
	// Watch starts a watch of the keys with a prefix, from now on or after a cursor. ctx applies to the start only.
	// The server closes the Watch. Errors match the sentinels of package api.
	Watch(ctx context.Context, prefix []byte, cursor string) (Watch, error)
	// TxnID returns the id of the transaction that made a change, as clients know it.
	TxnID(e *watch.Event) string
	// WatchStats returns data for metrics. It is called once for each scrape.
	WatchStats() watch.Stats
}

// Watch is a running watch. One goroutine uses it.
type Watch interface {
	// Next returns the next event, nil if none came within wait. Errors: watch.ErrLagged, watch.ErrClosed, the error
	// of ctx.
	Next(ctx context.Context, wait time.Duration) (*watch.Event, error)
	// Cursor returns the position after the last event that Next returned.
	Cursor() string
	Close()
}

// WithWatches enables watches. Without it, their route returns 503 not_ready.
func WithWatches(w Watches) Option { return func(s *Server) { s.watches = w } }

// watchHandler answers watches.
type watchHandler struct {
	cfg     *Config
	watches Watches // may be nil
	bodies  *bodies
	access  *access
	conns   *conns.Limiter
	panics  prometheus.Counter
	ctx     context.Context //nolint:containedctx // ends when the server stops
	waitCtx context.Context //nolint:containedctx // ends when Shutdown starts
}

const (
	// heartbeatInterval is the longest time without output on a stream. Then the server sends a comment and the
	// current cursor.
	heartbeatInterval = 10 * time.Second
	// watchChunk is the size in bytes at which collected events are sent, even if more are available.
	watchChunk = 16 << 10
	// sharedEvent is the size in bytes above which an event is sent from the bytes that all watchers share, and not from a copy.
	sharedEvent = 8 << 10
)

// watch answers GET /v1/watch. The stream continues in its own goroutine after the handler has returned.
func (h *watchHandler) watch(c echo.Context) error {
	w, err := h.beginWatch(c.Request())
	if err != nil {
		return err
	}
	conn, err := h.hijack(c, w)
	if err != nil {
		w.Close()
		return err
	}
	go h.streamWatch(conn, h.access.credential(c.Request()))
	return nil
}

func (h *watchHandler) beginWatch(r *http.Request) (Watch, error) {
	q := parseQuery(r.URL.RawQuery, watchParams)
	prefix := q.key(api.QueryPrefix)
	if err := cmp.Or(q.err, mayReadRange(r, []byte(prefix), prefixEnd(prefix))); err != nil {
		return nil, err
	}
	ids := r.Header[api.HeaderLastEventID]
	if len(ids) > 1 {
		return nil, &api.InvalidError{Where: "header Last-Event-ID", Detail: "appears more than once"}
	}
	cursor, where := q.get(api.QueryCursor), `query parameter "cursor"`
	if len(ids) == 1 && ids[0] != "" { // newer than the query, which an EventSource repeats whenever it reconnects
		cursor, where = ids[0], "header Last-Event-ID"
	}
	if h.watches == nil {
		return nil, errNoWatches
	}
	ctx, cancel := h.cfg.withTimeout(r)
	defer cancel()
	w, err := h.watches.Watch(ctx, []byte(prefix), cursor)
	if errors.Is(err, errBadWatchCursor) {
		err = &api.InvalidError{Where: where, Detail: "is " + watch.ErrBadCursor.Error()}
	}
	return w, err
}

// errBadWatchCursor is returned by Watches for a cursor that is malformed or of another prefix.
var errBadWatchCursor = &api.InvalidError{Where: "cursor", Detail: "is " + watch.ErrBadCursor.Error()}

var errNoWatches = detailed{api.ErrNotReady, "this node does not support watches"}

// encodeChange encodes an event without its id. The result is the same for all watchers.
func (h *watchHandler) encodeChange(e *watch.Event) []byte {
	c := api.WatchChange{Key: e.Key, Value: e.Value, Version: api.Version(e.Version), TTL: time.Duration(e.TTL) * time.Millisecond}
	if !e.Txn.IsZero() {
		c.Txn = h.watches.TxnID(e)
	}
	b := make([]byte, 0, 128+encodedLen(e.Key)+encodedLen(e.Value)+len(c.Txn))
	b = append(append(append(b, "event: "...), e.Kind.String()...), "\ndata: "...)
	return append(c.AppendJSON(b), '\n')
}

// appendID appends the id and the end of an event.
func appendID(dst []byte, id string) []byte {
	return append(append(append(dst, "id: "...), id...), "\n\n"...)
}
