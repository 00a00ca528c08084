// Package watch provides change feeds. A node's Hub reads the change log of every watched partition once for all watchers, from this node
// or another one. Each Watcher is a bounded queue of the changes of a key, or under a prefix. Its cursor can be resumed on any node, and
// nodes store nothing for it. The package does no I/O; it reads change logs through Cluster. See DESIGN.md.
//
//   - No change after a cursor is skipped or repeated. A new watch starts after all changes acknowledged before the request.
//   - The versions of a key ascend. There is no order between partitions.
//   - Writers never wait for watchers. One that is too slow gets ErrLagged and can resume from its cursor.
//   - A node that is cut off from a watcher's partitions closes it with ErrClosed, so that it resumes at another node.
package watch

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/ring"
)

// Config configures a Hub. Zero fields get their defaults.
type Config struct {
	Cluster Cluster // required

	MaxWatchers int           // default 10,000
	MaxCatchUps int           // watchers that read change logs from their cursor at the same time; default 64
	SlotWait    time.Duration // how long a resumed watcher waits if MaxCatchUps are running; default 5 s

	// A watcher is closed with ErrLagged if its queue exceeds one of these limits. All changes of one log entry count as one.
	QueueEvents int // default 8192
	QueueBytes  int // keys and values; default 4 MiB
	// Memory limits the memory of all events, until the last watcher has moved on to the next one. An event of several watchers
	// counts once. Beyond the limit, a watcher is closed at its next event, unless that is small and the watcher's queue is empty.
	// Watchers that catch up wait. Default 256 MiB.
	Memory *budget.Pool

	Poll        time.Duration // how long a read waits for new changes; default 2 s
	Retry       time.Duration // the pause after a failed read; default 100 ms
	IdleTimeout time.Duration // how long change logs are still read after the last watcher has closed; default 5 s

	Logger *slog.Logger // default: nothing is logged
}

func (c Config) withDefaults() Config {
	setDefault(&c.MaxWatchers, 10_000)
	setDefault(&c.MaxCatchUps, 64)
	setDefault(&c.SlotWait, 5*time.Second)
	setDefault(&c.QueueEvents, 8192)
	setDefault(&c.QueueBytes, 4<<20)
	setDefault(&c.Poll, 2*time.Second)
	setDefault(&c.Retry, 100*time.Millisecond)
	setDefault(&c.IdleTimeout, 5*time.Second)
	if c.Memory == nil {
		c.Memory = budget.NewPool(256 << 20)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

func setDefault[T comparable](p *T, value T) {
	var zero T
	if *p == zero {
		*p = value
	}
}

// Hub serves the watchers of a node. Its methods may be called from any goroutine.
type Hub struct {
	cfg     Config
	cluster Cluster
	ctx     context.Context // ends with Close
	cancel  context.CancelCauseFunc
	tasks   sync.WaitGroup
	slots   chan struct{} // holds a token for each watcher that is catching up
	indexes indexReader
	outages outages

	events  atomic.Uint64
	lagged  atomic.Uint64
	resumed atomic.Uint64

	mu       sync.Mutex // guards the fields below and the feed's
	closed   bool
	watchers int
	feed     *feed                 // nil without watchers
	filling  map[*Watcher]struct{} // those in Fill

	cutOffSince map[ring.PartitionID]time.Time // by scope.need; only those that were cut off at their last check
}

// New returns a Hub. It reads nothing until the first call of Watch.
func New(cfg Config) *Hub {
	cfg = cfg.withDefaults()
	h := &Hub{cfg: cfg, cluster: cfg.Cluster, slots: make(chan struct{}, cfg.MaxCatchUps), filling: make(map[*Watcher]struct{})}
	h.cutOffSince = make(map[ring.PartitionID]time.Time)
	h.outages.since = make(map[outage]time.Time)
	h.ctx, h.cancel = context.WithCancelCause(context.Background())
	return h
}

// Close ends all watchers with ErrClosed and returns after the last goroutine has ended.
func (h *Hub) Close() {
	h.mu.Lock()
	h.closed = true
	if h.feed != nil {
		h.feed.close(ErrClosed)
	}
	h.mu.Unlock()
	h.cancel(ErrClosed)
	h.tasks.Wait()
}

// Stats holds current values and totals since New.
type Stats struct {
	Watchers    int    // current
	QueuedBytes int64  // current memory of all events
	Events      uint64 // returned by Watcher.Next
	Lagged      uint64 // watchers closed with ErrLagged
	Resumed     uint64 // watchers started with a cursor
}

// Metrics returns the metrics of watches.
func (s Stats) Metrics() []metric.Sample {
	return []metric.Sample{
		metric.Gauge("ringkv_watchers", s.Watchers, "Open watches."),
		metric.Gauge("ringkv_watch_queue_bytes", s.QueuedBytes,
			"Memory of the events that watchers have yet to send, in bytes. Events that several watchers share count once."),
		metric.Counter("ringkv_watch_events_total", s.Events, "Events sent to watchers."),
		metric.Counter("ringkv_watch_lagged_total", s.Lagged, "Watches that were closed because the client read too slowly."),
		metric.Counter("ringkv_watch_resumed_total", s.Resumed, "Watches that continued from a cursor."),
	}
}

// Stats returns the current statistics.
func (h *Hub) Stats() Stats {
	h.mu.Lock()
	n := h.watchers
	h.mu.Unlock()
	return Stats{
		Watchers: n, QueuedBytes: h.cfg.Memory.Used(),
		Events: h.events.Load(), Lagged: h.lagged.Load(), Resumed: h.resumed.Load(),
	}
}

// Open starts a watcher, which the caller must close. ctx applies to this call only.
//
// Errors: ErrBadCursor, ErrTooOld, *LimitError, ErrClosed, and errors of Cluster.AppliedIndexes if a watched partition is unavailable
// or the node is cut off.
func (h *Hub) Open(ctx context.Context, r Request) (*Watcher, error) {
	w, err := h.newWatcher(r)
	if err != nil {
		return nil, err
	}
	if err := h.admit(&w.scope); err != nil {
		return nil, err
	}
	w.counted = true
	if err := h.start(ctx, w, r.Cursor != ""); err != nil {
		w.Close()
		return nil, err
	}
	if r.Cursor != "" {
		h.resumed.Add(1)
	}
	return w, nil
}

// admit adds a watcher to the count, if the limit allows it and the node is not cut off.
func (h *Hub) admit(s *scope) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.closed:
		return ErrClosed
	case h.watchers >= h.cfg.MaxWatchers:
		return &LimitError{What: "watches on this node", Limit: h.cfg.MaxWatchers}
	}
	if err := h.checkCutOff(s.need()); err != nil {
		return err
	}
	h.watchers++
	return nil
}

func (h *Hub) start(ctx context.Context, w *Watcher, resume bool) error {
	if !resume {
		return h.startNow(ctx, w)
	}
	if err := h.join(ctx, w); err != nil {
		return err
	}
	if err := h.checkFuture(ctx, w); err != nil {
		return err
	}
	return w.startCatchUp(ctx)
}

// startNow starts w after all changes acknowledged before the call.
func (h *Hub) startNow(ctx context.Context, w *Watcher) error {
	indexes, err := h.now(ctx, &w.scope)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	f, err := h.openFeed()
	if err != nil {
		return err
	}
	f.add(w, indexes)
	w.pos = position{first: w.first, through: slices.Clone(indexes)}
	w.pos.advance(w.of(f.through))
	f.register(w)
	return nil
}

// join adds w to the feed, and starts the feed if there is none.
func (h *Hub) join(ctx context.Context, w *Watcher) error {
	for {
		var indexes []uint64
		if !h.hasLiveFeed(w) {
			var err error
			if indexes, err = h.now(ctx, &w.scope); err != nil {
				return err
			}
		}
		if joined, err := h.joinAt(indexes, w); joined || err != nil {
			return err
		}
	}
}

// hasLiveFeed reports whether w may join the feed without asking the leaders.
func (h *Hub) hasLiveFeed(w *Watcher) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, cutOff := h.cutOffSince[w.need()]
	return h.feed != nil && h.feed.reads(&w.scope) && !cutOff
}

// joinAt returns false if the feed has stopped reading a partition of w since hasLiveFeed: the caller must then read the indexes.
func (h *Hub) joinAt(indexes []uint64, w *Watcher) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if indexes == nil && (h.feed == nil || !h.feed.reads(&w.scope)) {
		return false, nil
	}
	f, err := h.openFeed()
	if err != nil {
		return false, err
	}
	f.add(w, indexes)
	return true, nil
}

// openFeed returns the feed. If there is none, it starts one. The caller holds mu.
func (h *Hub) openFeed() (*feed, error) {
	if h.closed {
		return nil, ErrClosed
	}
	if h.feed == nil {
		h.feed = newFeed(h)
	}
	return h.feed, nil
}

// checkFuture returns ErrTooOld if the cursor is ahead of all committed entries: the cluster was restored from older data.
func (h *Hub) checkFuture(ctx context.Context, w *Watcher) error {
	h.mu.Lock()
	ahead := w.pos.aheadOf(w.of(w.feed.through))
	h.mu.Unlock()
	if !ahead {
		return nil
	}
	indexes, err := h.now(ctx, &w.scope)
	if err == nil && w.pos.aheadOf(indexes) {
		err = ErrTooOld
	}
	return err
}
