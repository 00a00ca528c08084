package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

// followPoll is the longest time for which Follow relies on its watch.
const followPoll = 5 * time.Second

// Follow yields the entries of a journal in order, and waits for new ones until ctx ends. key is the journal's counter. It begins after a
// position, whose entry may be absent. JournalStart requires entry 1. With the zero position it begins at the first entry that is left at
// its first read, or else at the next one that is appended.
//
// Follow lists the entries. A watch of the counter only wakes it, and it also polls every 5s. So the caller may pause for any time, and
// may store a position for ever. Once Follow has read the journal, it retries while nodes are unavailable; see Config.OnOutage.
//
// To handle each entry exactly once, store its position in the transaction that has its effect, on the condition of the old position.
// Keep the entry at that position when you trim the journal, or a restore can go unnoticed. Do not touch or patch it: that changes its
// version.
//
// An error is the last element. Errors: *Error; ErrTrimmed; ErrJournalChanged; ErrClosed; the error of ctx.
func (c *Client) Follow(ctx context.Context, key string, after JournalPosition) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		r := &journalReader{c: c, op: "follow", key: key, at: after}
		if err := r.follow(ctx, yield); err != nil {
			yield(Entry{}, err)
		}
	}
}

// Entries is Follow without waiting: it ends when it has yielded the entries that the journal had at its start, or with an error. It may
// yield some later ones too. It fails as other reads do if nodes are unavailable.
func (c *Client) Entries(ctx context.Context, key string, after JournalPosition) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		r := &journalReader{c: c, op: "entries", key: key, at: after}
		if err := r.readToEnd(ctx, yield); err != nil {
			yield(Entry{}, err)
		}
	}
}

// readToEnd yields entries up to the counter that it reads first. If more follow, they are new, or the counter is behind. It then reads on
// to the entry that is highest at that time, so that it ends however fast others append, and next reports a counter that is behind.
func (r *journalReader) readToEnd(ctx context.Context, yield func(Entry, error) bool) error {
	view, err := r.next(ctx)
	end, listed := view.counter, false
	for err == nil && r.deliver(ctx, view.entries, yield) && view.more {
		if r.at.Number >= end && !listed {
			if end, err = r.lastNumber(ctx); err != nil {
				return err
			}
			listed = true
		}
		if r.at.Number >= end {
			return nil
		}
		view, err = r.next(ctx)
	}
	return cmp.Or(err, r.interrupted)
}

// follow yields entries until an error, or until yield returns false.
func (r *journalReader) follow(ctx context.Context, yield func(Entry, error) bool) error {
	view, err := r.next(ctx)
	if err != nil { // not retried, so that a wrong address is reported
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	wake := make(chan struct{}, 1)
	watching.Go(func() { r.watchCounter(r.c.unobserved(ctx), wake) })
	for r.deliver(ctx, view.entries, yield) {
		if !view.more {
			r.c.sleep(ctx, followPoll, wake)
		}
		if view, err = r.nextWithRetries(ctx); err != nil {
			return err
		}
	}
	return r.interrupted
}

// deliver yields entries and advances the position. It reports false if the caller wants no more, or if ctx has ended.
func (r *journalReader) deliver(ctx context.Context, entries []Entry, yield func(Entry, error) bool) bool {
	for _, e := range entries {
		if ctx.Err() != nil {
			r.interrupted = r.failed(endOf(ctx))
			return false
		}
		r.at = e.Position
		if !yield(e, nil) {
			return false
		}
	}
	return true
}

// nextWithRetries is next, but outlasts an outage. It begins no read after ctx has ended, so the hook sees no failure at a shutdown.
func (r *journalReader) nextWithRetries(ctx context.Context) (journalView, error) {
	stopped := func() bool { return ctx.Err() != nil || r.c.lifetime.Err() != nil }
	for !stopped() {
		view, err := r.next(ctx)
		if err == nil || !stopped() && !isTransient(err) {
			return view, err
		}
		r.c.sleep(ctx, maxPause, nil)
	}
	return journalView{}, r.failed(r.c.whyStopped(ctx))
}

// isTransient reports whether a read that has failed with err may succeed later.
func isTransient(err error) bool {
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Retryable {
		return true
	}
	return errors.Is(err, ErrUnavailable) || errors.Is(err, ErrInternal) || errors.Is(err, ErrRestoring) ||
		errors.Is(err, ErrTooManyRequests) || errors.Is(err, ErrRequestTimeout) ||
		errors.Is(err, context.DeadlineExceeded) // a call gives up shortly before its context ends
}

// isOutage is isTransient for a write that is safe to repeat.
func isOutage(err error) bool { return isTransient(err) || errors.Is(err, ErrUnknownOutcome) }

// sleep waits for d, for wake, or for the end of ctx or of the client.
func (c *Client) sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	case <-c.lifetime.Done():
	}
}

// watchCounter signals wake whenever the counter may have changed, until ctx ends. It ignores errors, since polling replaces the watch.
func (r *journalReader) watchCounter(ctx context.Context, wake chan<- struct{}) {
	for {
		if w, err := r.c.Watch(ctx, r.key, WatchKey()); err == nil {
			for ; err == nil; _, err = w.Next(ctx) { // the first signal is for changes before the watch began
				select {
				case wake <- struct{}{}:
				default:
				}
			}
			w.Close()
		}
		if !routine.Sleep(ctx, followPoll) {
			return
		}
	}
}
