package client

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

// Update reads key, passes its value to fn, and writes what fn returns, on condition that nobody else has written the
// key meanwhile. If somebody has, it starts again, until ctx has nearly ended. The key keeps its time to live, content type and
// content encoding.
//
// fn gets nil if the key is absent, and returns nil to delete it. An empty value is not nil. fn may run several
// times. If fn returns an error, nothing is written, and Update returns that error unchanged.
//
// Other errors: *Error; ErrConflict if conflicts continued until ctx ended; ErrUnknownOutcome if the value may have
// been stored. To avoid unknown outcomes, use Txn with ExactlyOnce.
func (c *Client) Update(ctx context.Context, key string, fn func(old []byte) ([]byte, error)) (err error) {
	ctx, o := c.observe(ctx, "update", key)
	defer o.end(&err)
	r, full := c.newRetrier(), c.space.full(key)
	defer r.done(ctx)
	for {
		o.attempted(r.conflicts+1, "", false)
		err := c.updateOnce(ctx, &r, key, fn)
		if !errors.Is(err, errConflicted) {
			return err
		}
		if !r.retry(ctx, []string{full}, []reservedKey{{name: full}}) {
			return &Error{Op: "update", Key: key, Attempts: r.conflicts, Outcome: api.Aborted, Err: withCause(ErrConflict, c.whyStopped(ctx))}
		}
	}
}

// errConflicted is returned if another writer was faster, so that Update retries.
var errConflicted = errors.New("another writer was faster")

// updateOnce is one attempt of Update. Errors: errConflicted, those of fn, *Error.
func (c *Client) updateOnce(ctx context.Context, r *retrier, key string, fn func(old []byte) ([]byte, error)) (err error) {
	item, reserved := r.beforeGet(ctx, c.space.full(key))
	if !reserved {
		if item, err = c.getOrAbsent(ctx, key); err != nil {
			return err
		}
	}
	absent, returned := item.Version == 0, false
	defer func() { // it recovers only if the item was outdated, so every other panic keeps its stack
		if !returned && reserved && errors.Is(c.confirm(ctx, key, item.Version), errConflicted) {
			_ = recover()
			err = errConflicted
		}
	}()
	value, err := fn(item.Value)
	returned = true
	writes := err == nil && (value != nil || !absent)
	switch {
	case !writes && reserved:
		return cmp.Or(c.confirm(ctx, key, item.Version), err)
	case !writes:
		return err
	case !r.beforeCommit(ctx):
		return errConflicted
	case value == nil:
		err = c.Delete(ctx, key, IfMatch(item.Version), r.reservation)
	case absent:
		_, err = c.Put(ctx, key, value, IfAbsent(), r.reservation)
	default:
		_, err = c.Put(ctx, key, value, IfMatch(item.Version), KeepTTL(), ContentType(item.ContentType),
			ContentEncoding(item.ContentEncoding), r.reservation)
	}
	r.afterCommit(err)
	switch {
	case errors.Is(err, ErrConditionFailed):
		return errConflicted
	case reserved && isRefusal(err) && !errors.Is(err, ErrUnknownOutcome): // the node has not looked at the condition
		return cmp.Or(c.confirm(ctx, key, item.Version), err)
	}
	return err
}

// getOrAbsent is Get, but returns the zero Item for an absent key.
func (c *Client) getOrAbsent(ctx context.Context, key string) (Item, error) {
	item, err := c.Get(ctx, key)
	if errors.Is(err, ErrNotFound) {
		return Item{}, nil
	}
	return item, err
}

// confirm checks a version that came with a reservation, if no write checks it. Errors: errConflicted, *Error.
func (c *Client) confirm(ctx context.Context, key string, version api.Version) error {
	item, err := c.getOrAbsent(ctx, key)
	if err == nil && item.Version != version {
		return errConflicted
	}
	return err
}

// The pause after a conflict doubles each time. A random part of it is used, so that the same writers do not conflict again.
const (
	firstConflictPause = 4 * time.Millisecond
	maxConflictPause   = 2 * time.Second
)

// pauseAfterConflict waits before attempt n+1. It reports false at once if ctx would end during the pause.
func pauseAfterConflict(ctx context.Context, n int) bool {
	return wait(ctx, rand.N(doubled(firstConflictPause, n, maxConflictPause)))
}

// wait waits for d. It reports false at once if ctx has ended or would end before that.
func wait(ctx context.Context, d time.Duration) bool {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= d {
		return false
	}
	return routine.Sleep(ctx, d) && ctx.Err() == nil
}
