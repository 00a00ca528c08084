package watch

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

// Watcher returns the changes of a key, or under a prefix. One goroutine may use it at a time. Close may be called from any goroutine after the
// last other call has returned.
type Watcher struct {
	hub *Hub
	scope
	cursors cursorCodec
	filling atomic.Bool // Fill is running

	// Used by the reader only.
	pos      position
	last     *Event   // which Next has returned, and the reader may still be sending
	batch    []*Event // to be returned by Next
	batchEnd []uint64 // by partition of the scope: the index reached after batch; nil if the events of batch say it all
	catch    *catchUp // nil once all further changes come through queue
	timer    *time.Timer

	// Guarded by the hub's mutex.
	feed       *feed
	registered bool
	counted    bool
	ahead      *position // of a cursor ahead of the feed: changes up to it are skipped; immutable

	mu    sync.Mutex // guards the fields below
	queue []*Event
	bytes int           // in queue
	err   error         // why the watcher was closed
	wake  chan struct{} // holds a token if queue or err changed
}

// push queues an event. If the queue is full, it closes the watcher with ErrLagged. It never blocks.
func (w *Watcher) push(e *Event) {
	if w.ahead != nil && w.ahead.covers(e.Partition, &e.Change) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return
	}
	if w.full(e) {
		w.fail(ErrLagged)
		return
	}
	w.queue = append(w.queue, e)
	w.bytes += e.Size()
	e.hold()
	routine.Signal(w.wake)
}

// full reports whether the queue has no room for e. The changes of one log entry are always queued together.
func (w *Watcher) full(e *Event) bool {
	n, c := len(w.queue), &w.hub.cfg
	exhausted := c.Memory.Used() >= c.Memory.Size()
	switch {
	case n == 0:
		return exhausted && e.large() && e.holders.Load() == 0
	case w.queue[n-1].Index == e.Index && w.queue[n-1].Partition == e.Partition:
		return false
	}
	return n >= c.QueueEvents || w.bytes >= c.QueueBytes || exhausted
}

// closeWith makes Next return err, unless the watcher is closed already.
func (w *Watcher) closeWith(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.fail(err)
	}
}

// fail drops all queued events. The cursor stays after the last event that Next returned. The caller holds mu.
func (w *Watcher) fail(err error) {
	w.err = err
	if err == ErrLagged && !w.filling.Load() { //nolint:errorlint // never wrapped here; Fill resumes by itself
		w.hub.lagged.Add(1)
	}
	release(w.queue...)
	w.queue, w.bytes = nil, 0
	routine.Signal(w.wake)
}

func (w *Watcher) closeErr() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Next returns the next event, or nil if there is none within wait.
//
// Errors: ErrLagged, ErrClosed, and ctx's. The watch can be resumed from Cursor after each of them.
func (w *Watcher) Next(ctx context.Context, wait time.Duration) (*Event, error) {
	return w.next(ctx, wait, nil)
}

// next is Next. It does not wait while enough holds, which may be nil.
func (w *Watcher) next(ctx context.Context, wait time.Duration, enough func() bool) (*Event, error) {
	w.releaseLast()
	var deadline time.Time // wake-ups without an event do not prolong the wait
	for {
		if ctx.Err() != nil { // a reader with a backlog never waits, and must end all the same
			return nil, context.Cause(ctx)
		}
		if len(w.batch) > 0 {
			return w.pop(), nil
		}
		if w.catch != nil {
			if more, err := w.catchUp(ctx, wait); !more || err != nil {
				return nil, err
			}
			continue
		}
		if err := w.takeQueue(); err != nil {
			return nil, err
		}
		if len(w.batch) > 0 {
			continue
		}
		if wait <= 0 || enough != nil && enough() {
			return nil, nil
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(wait)
		}
		if woken, err := w.awaitQueue(ctx, time.Until(deadline)); !woken || err != nil {
			return nil, err
		}
	}
}

func (w *Watcher) releaseLast() {
	if w.last != nil {
		release(w.last)
		w.last = nil
	}
}

func (w *Watcher) pop() *Event {
	e := w.batch[0]
	w.last, w.batch[0] = e, nil
	w.batch = w.batch[1:]
	w.pos.pass(e)
	if len(w.batch) == 0 {
		w.batch = nil
		w.finishBatch()
	}
	w.hub.events.Add(1)
	return e
}

// finishBatch advances the position past the end of the batch, which may be beyond the last event under the prefix.
func (w *Watcher) finishBatch() {
	w.pos.advance(w.batchEnd)
	w.batchEnd = nil
}

// takeQueue moves the queued events to batch. It reads the feed's position first: everything up to it has been queued already.
func (w *Watcher) takeQueue() error {
	through := w.feedPosition()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return w.err
	}
	w.batch, w.batchEnd = w.queue, through
	w.queue, w.bytes = nil, 0
	if len(w.batch) == 0 {
		w.finishBatch()
	}
	return nil
}

func (w *Watcher) feedPosition() []uint64 {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	return slices.Clone(w.of(w.feed.through))
}

// awaitQueue waits for a signal. It returns false after wait.
func (w *Watcher) awaitQueue(ctx context.Context, wait time.Duration) (woken bool, err error) {
	if w.timer == nil {
		w.timer = time.NewTimer(wait)
	} else {
		w.timer.Reset(wait)
	}
	defer w.timer.Stop()
	select {
	case <-w.wake:
		return true, nil
	case <-w.timer.C:
		return false, w.takeQueue()
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

// Cursor returns the position after the last event that Next returned.
func (w *Watcher) Cursor() string { return w.cursors.encode(&w.pos) }

// Close releases the watcher's resources.
func (w *Watcher) Close() {
	w.leaveFeed()
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	if w.counted {
		w.counted = false
		w.hub.watchers--
	}
}

// leaveFeed closes the watcher, and drops the events that Next has not returned.
func (w *Watcher) leaveFeed() {
	w.hub.mu.Lock()
	if w.feed != nil {
		w.feed.remove(w)
		w.feed, w.registered, w.ahead = nil, false, nil
	}
	w.hub.mu.Unlock()
	w.closeWith(ErrClosed)
	w.releaseLast()
	release(w.batch...)
	w.batch, w.batchEnd = nil, nil
	if w.catch != nil {
		w.catch.releaseSlot()
		w.catch = nil
	}
}
