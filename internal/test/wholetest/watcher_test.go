//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/watchcheck"
)

// watchWriters is the number of goroutines that write the watched keys.
const watchWriters = 2

// watch is what one call of Client.Watch has delivered. Nobody has written to its prefix before that call.
type watch struct {
	prefix  string
	events  watchcheck.Events
	writes  watchcheck.History
	writers [watchWriters]*watchcheck.Writer
}

// watcher checks that a watch has exactly the events of the writes. It begins anew, with other keys, if its cursor is too old.
type watcher struct {
	*trace
	shape                 shape
	stopWrites, stopReads context.CancelFunc
	writing, reading      sync.WaitGroup

	guard   sync.Mutex // guards what follows, and the events
	watches []*watch
	open    *watch // the last one, or nil
}

func startWatcher(ctx context.Context, t *trace, s shape, c *worker) *watcher {
	writing, stopWrites := context.WithCancel(ctx)
	reading, stopReads := context.WithCancel(ctx)
	w := &watcher{trace: t, shape: s, stopWrites: stopWrites, stopReads: stopReads}
	for i := range watchWriters {
		w.writing.Go(func() { w.write(writing, i) })
	}
	w.reading.Go(func() {
		for n := 0; reading.Err() == nil; n++ {
			w.follow(reading, c, fmt.Sprintf("watched/%d/", n))
			time.Sleep(time.Second)
		}
	})
	return w
}

// write sends bursts of writes to the keys of the open watch. Some get too little time, so that their outcome is unknown.
func (w *watcher) write(ctx context.Context, i int) {
	s, rng := w.shape, rand.New(rand.NewPCG(w.shape.seed, uint64(3000+i)))
	for ctx.Err() == nil {
		time.Sleep(between(rng, 0, 4*s.pause))
		w.guard.Lock()
		open := w.open
		w.guard.Unlock()
		for n := 0; n < 3 && open != nil && ctx.Err() == nil; n++ {
			open.writers[i].Timeout = pick(rng, between(rng, time.Microsecond, 8*s.latency+2*s.fsync), time.Second, 3*time.Second, 3*time.Second)
			open.writers[i].Step(ctx)
		}
	}
}

// endWrites waits for the last writes.
func (w *watcher) endWrites() {
	w.stopWrites()
	w.writing.Wait()
}

func (w *watcher) follow(ctx context.Context, c *worker, prefix string) {
	stream, err := c.Watch(ctx, prefix)
	if err != nil {
		return
	}
	current := &watch{prefix: prefix, events: watchcheck.Events{}}
	for i := range current.writers {
		current.writers[i] = current.writes.NewWriter(c.Client, fmt.Sprint(prefix, i, "/"), rand.New(rand.NewPCG(c.rng.Uint64(), 0)))
	}
	w.line("watch of %s begins", prefix)
	w.guard.Lock()
	w.watches, w.open = append(w.watches, current), current
	w.guard.Unlock()
	for err == nil {
		var e client.Event
		if e, err = stream.Next(ctx); err == nil {
			w.saw(current, e)
		}
		if err == nil && c.rng.IntN(10) == 0 {
			stream, err = w.resume(ctx, c, prefix, stream)
		}
	}
	stream.Close()
	w.line("watch ends: %v", err)
	w.guard.Lock()
	w.open = nil
	w.guard.Unlock()
	if errors.Is(err, client.ErrCursorTooOld) {
		w.add("watches whose cursor was too old", 1)
	} else if ctx.Err() == nil {
		w.fail("the watch ended: %v", err)
	}
}

// resume closes a stream, and continues at its cursor after a pause, as a program does that restarts. With an error it returns old.
func (w *watcher) resume(ctx context.Context, c *worker, prefix string, old *client.Watcher) (*client.Watcher, error) {
	old.Close()
	for {
		time.Sleep(between(c.rng, 0, time.Second))
		stream, err := c.Watch(ctx, prefix, client.WatchFrom(old.Cursor()))
		switch {
		case err == nil:
			w.add("watches resumed at a cursor", 1)
			return stream, nil
		case errors.Is(err, client.ErrCursorTooOld), ctx.Err() != nil:
			return old, err
		}
	}
}

func (w *watcher) saw(current *watch, e client.Event) {
	w.line("watch: %s %s version %d", e.Kind, e.Key, e.Version)
	w.add("events of watches", 1)
	w.guard.Lock()
	defer w.guard.Unlock()
	current.events.Add(e)
}

// caughtUp returns an error unless a watch is open and has all its events. The writes must have ended.
func (w *watcher) caughtUp() error {
	w.guard.Lock()
	defer w.guard.Unlock()
	if w.open == nil {
		return errors.New("no watch can be opened")
	}
	return w.open.writes.Check(w.open.prefix, w.open.events)
}

// check ends the watch, and judges all. Their last events may be missing: that is for caughtUp to find.
func (w *watcher) check() {
	for _, in := range w.watches {
		if err := in.writes.Check(in.prefix, in.events); err != nil && !errors.Is(err, watchcheck.ErrMissing) {
			w.fail("the watch of %s: %v", in.prefix, err)
		}
	}
}
