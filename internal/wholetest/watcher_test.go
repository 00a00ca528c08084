//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/txn/serial"
)

// watch is what one call of Client.Watch has delivered.
type watch struct {
	began  time.Duration
	events map[string][]client.Event // by key; without values
}

// watcher checks that a watch of the registers has no gaps, repetitions or inventions. It begins anew if its cursor is too old.
type watcher struct {
	*registers
	cancel  context.CancelFunc
	running sync.WaitGroup

	guard   sync.Mutex // guards what follows
	watches []*watch
	open    bool // the last one
	values  []sighting
}

type sighting struct {
	key   string
	value uint64
	at    time.Duration
}

func startWatcher(ctx context.Context, r *registers, c *worker) *watcher {
	w := &watcher{registers: r}
	ctx, w.cancel = context.WithCancel(ctx)
	w.running.Go(func() {
		for ctx.Err() == nil {
			w.follow(ctx, c)
			time.Sleep(time.Second)
		}
	})
	return w
}

func (w *watcher) stop() {
	w.cancel()
	w.running.Wait()
}

func (w *watcher) follow(ctx context.Context, c *worker) {
	stream, err := c.Watch(ctx, registerPrefix)
	if err != nil {
		return
	}
	current := &watch{began: w.now(), events: map[string][]client.Event{}}
	w.line("watch begins")
	w.guard.Lock()
	w.watches, w.open = append(w.watches, current), true
	w.guard.Unlock()
	for err == nil {
		var e client.Event
		if e, err = stream.Next(ctx); err == nil {
			w.saw(current, e)
		}
		if err == nil && c.rng.IntN(10) == 0 {
			stream, err = w.resume(ctx, c, stream)
		}
	}
	stream.Close()
	w.line("watch ends: %v", err)
	w.guard.Lock()
	w.open = false
	w.guard.Unlock()
	if errors.Is(err, client.ErrCursorTooOld) {
		w.add("watches whose cursor was too old", 1)
	} else if ctx.Err() == nil {
		w.fail("the watch ended: %v", err)
	}
}

// resume closes a stream, and continues at its cursor after a pause, as a program does that restarts. With an error it returns old.
func (w *watcher) resume(ctx context.Context, c *worker, old *client.Watcher) (*client.Watcher, error) {
	old.Close()
	for {
		time.Sleep(between(c.rng, 0, time.Second))
		stream, err := c.Watch(ctx, registerPrefix, client.WatchFrom(old.Cursor()))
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
	if e.Kind == client.EventPut && e.Value != nil {
		w.values = append(w.values, sighting{e.Key, w.read(e.Key, e.Value), w.now()})
	}
	before := current.events[e.Key]
	if len(before) > 0 && before[len(before)-1].Version >= e.Version {
		w.fail("the watch delivers version %d of %s after version %d", e.Version, e.Key, before[len(before)-1].Version)
	}
	e.Value = nil
	current.events[e.Key] = append(before, e)
}

// missing returns an error for an acknowledged put that a watch lacks. Unless all is set, only puts before its last event of a key count.
func (w *watcher) missing(in *watch, all bool) error {
	for key, ops := range w.history() {
		events := in.events[key]
		for _, op := range ops {
			due := all || len(events) > 0 && op.version < events[len(events)-1].Version
			if due && op.isPut() && op.outcome == serial.Committed && op.began > in.began &&
				!slices.ContainsFunc(events, func(e client.Event) bool { return e.Version == op.version && e.Kind == client.EventPut }) {
				return fmt.Errorf("the watch since %v lacks: %s", in.began, op.line)
			}
		}
	}
	return nil
}

// caughtUp returns an error unless a watch is open and has every acknowledged put.
func (w *watcher) caughtUp() error {
	w.guard.Lock()
	defer w.guard.Unlock()
	if !w.open {
		return errors.New("no watch can be opened")
	}
	return w.missing(w.watches[len(w.watches)-1], true)
}

func (w *watcher) check() {
	for _, in := range w.watches {
		if err := w.missing(in, false); err != nil {
			w.fail("%v", err)
		}
	}
	history := w.history()
	for _, s := range w.values {
		if !written(history[s.key], s.value, s.at) {
			w.fail("the watch delivered value %d of %s, whose write had not begun or was reported as failed", s.value, s.key)
		}
	}
}
