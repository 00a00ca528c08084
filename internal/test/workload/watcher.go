package workload

import (
	"context"
	"errors"
	"fmt"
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
	*run
	stopWrites       context.CancelFunc
	writing, reading sync.WaitGroup

	guard   sync.Mutex // guards what follows, and the events
	watches []*watch
	open    *watch // the last one, or nil
}

func startWatcher(ctx context.Context, s *run, c *worker) *watcher {
	writing, stopWrites := context.WithCancel(ctx)
	w := &watcher{run: s, stopWrites: stopWrites}
	for i := range watchWriters {
		w.writing.Go(func() { w.write(writing, i) })
	}
	w.reading.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			w.follow(ctx, c, fmt.Sprintf("watched/%d/", n))
			sleep(ctx, time.Second)
		}
	})
	return w
}

// write sends bursts of writes to the keys of the open watch. Some get too little time, so that their outcome is unknown.
func (w *watcher) write(ctx context.Context, i int) {
	rng := w.stream(5000 + i)
	for sleep(ctx, between(rng, 0, max(4*w.Pause, 10*time.Millisecond))) {
		w.guard.Lock()
		open := w.open
		w.guard.Unlock()
		for n := 0; n < 3 && open != nil && ctx.Err() == nil; n++ {
			open.writers[i].Timeout = w.limit(pick(rng, w.shortLimit(rng), time.Second, 3*time.Second, 3*time.Second))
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
	began := w.Now()
	stream, err := c.Watch(ctx, prefix)
	if err != nil {
		return
	}
	current := &watch{prefix: prefix, events: watchcheck.Events{}}
	for i := range current.writers {
		current.writers[i] = current.writes.NewWriter(c.Client, fmt.Sprint(prefix, i, "/"), c.fork().rng)
		current.writers[i].Ended = func(key string, began time.Time, err error) {
			w.request(c, "write of a watched key", began.Sub(w.Start), err, "%s", key)
		}
	}
	w.Line("watch of %s begins", prefix)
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
	w.Line("watch ends: %v", err)
	w.guard.Lock()
	w.open = nil
	w.guard.Unlock()
	if errors.Is(err, client.ErrCursorTooOld) && w.MayDropChanges(began) {
		w.Add("watches whose cursor was too old", 1)
	} else if ctx.Err() == nil {
		w.Fail("the watch ended: %v", err)
	}
}

// resume closes a stream, and continues at its cursor after a pause, as a program does that restarts. With an error it returns old.
func (w *watcher) resume(ctx context.Context, c *worker, prefix string, old *client.Watcher) (*client.Watcher, error) {
	old.Close()
	for {
		sleep(ctx, between(c.rng, 0, min(time.Second, 5*w.Pause+10*time.Millisecond))) // short enough to keep up with the writers
		stream, err := c.Watch(ctx, prefix, client.WatchFrom(old.Cursor()))
		switch {
		case err == nil:
			w.Add("watches resumed at a cursor", 1)
			return stream, nil
		case errors.Is(err, client.ErrCursorTooOld), ctx.Err() != nil:
			return old, err
		}
	}
}

func (w *watcher) saw(current *watch, e client.Event) {
	w.Line("watch: %s %s version %d", e.Kind, e.Key, e.Version)
	w.Add(countEvents, 1)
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

// check judges all watches. Their last events may be missing: that is for caughtUp to find.
func (w *watcher) check() {
	for _, in := range w.watches {
		if err := in.writes.Check(in.prefix, in.events); err != nil && !errors.Is(err, watchcheck.ErrMissing) {
			w.Fail("the watch of %s: %v", in.prefix, err)
		}
	}
}
