package watch

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
)

// Copy is a client's copy of the watched keys, which Watcher.Fill fills. An error of a method ends Fill.
type Copy interface {
	// Reset empties the copy. The listing begins again at the first key.
	Reset() error
	// ListNext reads the next page of the keys and puts it into the copy. It must read each key linearizably during the call.
	ListNext(ctx context.Context) (more bool, err error)
	// Apply applies a change, whatever version the copy has. A put has its value.
	Apply(e *Event) error
	// Idle is called if nothing has come for some seconds.
	Idle() error
}

// idleInterval is how long Fill waits for changes before it calls Copy.Idle.
const idleInterval = 5 * time.Second

// Fill makes c exactly the state of the watched keys at the watcher's cursor, which it advances. Next then returns all later changes.
// Fill resets c again if changes that it needs are no longer kept. After an error the watcher can only be closed.
//
// Errors: those of c and of Hub.Open, except ErrTooOld and ErrBadCursor.
func (w *Watcher) Fill(ctx context.Context, c Copy) error {
	w.setFilling(true)
	defer w.setFilling(false)
	for {
		f := filling{w: w, copy: c, lacking: make(map[string]command.Version)}
		err := f.run(ctx)
		if err == nil {
			err = f.awaitValues(ctx)
		}
		if !errors.Is(err, ErrTooOld) {
			return err
		}
		if err := w.restart(ctx, false); err != nil {
			return err
		}
	}
}

// filling is one attempt of Fill.
type filling struct {
	w       *Watcher
	copy    Copy
	lacking map[string]command.Version // keys whose last change was a put that came without its value
}

// run takes the steps in the one order that is right: see DESIGN.md. The watcher's position is C0.
func (f *filling) run(ctx context.Context) error {
	if err := f.list(ctx); err != nil {
		return err
	}
	c1, err := f.w.hub.now(ctx, &f.w.scope)
	if err != nil {
		return err
	}
	return f.replay(ctx, c1)
}

// list lists all keys into the emptied copy. Between two pages it replays the changes so far, so that a long listing does not outlast
// the change logs.
func (f *filling) list(ctx context.Context) error {
	if err := f.copy.Reset(); err != nil {
		return err
	}
	for {
		if more, err := f.copy.ListNext(ctx); !more || err != nil {
			return err
		}
		if err := f.replay(ctx, f.w.feedPosition()); err != nil {
			return err
		}
	}
}

// replay applies changes until the watcher is at or past end.
func (f *filling) replay(ctx context.Context, end []uint64) error {
	return f.replayUntil(ctx, func() bool { return f.w.pos.reached(end) })
}

// replayUntil applies changes until done holds between two log entries. It does not stop while the watcher is catching up, because
// that holds one of few slots.
func (f *filling) replayUntil(ctx context.Context, done func() bool) error {
	w := f.w
	stop := func() bool { return w.catch == nil && len(w.pos.partial) == 0 && done() }
	for !stop() {
		e, err := w.next(ctx, idleInterval, stop)
		switch {
		case errors.Is(err, ErrLagged):
			if err = f.copy.Idle(); err == nil {
				err = w.restart(ctx, true)
			}
		case e != nil:
			err = f.apply(e)
		case err == nil && !stop():
			err = f.copy.Idle()
		}
		if err != nil {
			return err
		}
	}
	w.releaseLast()
	return nil
}

func (f *filling) apply(e *Event) error {
	if e.Kind == change.Put && e.Value == nil {
		f.lacking[string(e.Key)] = e.Version
		return nil
	}
	delete(f.lacking, string(e.Key))
	return f.copy.Apply(e)
}

// awaitValues replays on until the copy lacks no value. A value is lost because a later change has replaced it, so that change comes
// before a cursor that is taken now. If it does not, the source has lost its replica meanwhile: the error is then ErrTooOld.
func (f *filling) awaitValues(ctx context.Context) error {
	for len(f.lacking) > 0 {
		due := maps.Clone(f.lacking)
		end, err := f.w.hub.now(ctx, &f.w.scope)
		if err != nil {
			return err
		}
		if err := f.replayUntil(ctx, func() bool { return len(f.lacking) == 0 || f.w.pos.reached(end) }); err != nil {
			return err
		}
		for key, version := range f.lacking {
			if due[key] == version {
				return ErrTooOld
			}
		}
	}
	return nil
}

// restart drops all queued events and starts the watcher again: at its position, or now.
func (w *Watcher) restart(ctx context.Context, resume bool) error {
	w.leaveFeed()
	w.mu.Lock()
	w.err = nil
	w.mu.Unlock()
	w.pos.interrupt()
	ctx, cancel := context.WithTimeout(ctx, indexTimeout)
	defer cancel()
	if !resume { // a change log that keeps nothing must not cause listings without a break
		if err := w.pause(ctx); err != nil {
			return err
		}
	}
	return w.hub.start(ctx, w, resume)
}

// setFilling makes the feed wake the watcher whenever its position advances, also without an event.
func (w *Watcher) setFilling(on bool) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	if w.filling.Store(on); on {
		w.hub.filling[w] = struct{}{}
	} else {
		delete(w.hub.filling, w)
	}
}
