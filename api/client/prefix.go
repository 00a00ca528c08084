package client

import (
	"context"
	"errors"
	"iter"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// Count returns the number of keys with a prefix, which may be empty. Like a listing, it is not a snapshot. Errors: *Error.
func (c *Client) Count(ctx context.Context, prefix string) (_ int, err error) {
	ctx, o := c.observe(ctx, "count", prefix)
	defer o.end(&err)
	n := 0
	for _, err := range c.List(ctx, ListOptions{Prefix: prefix, KeysOnly: true, PageSize: api.MaxListLimit}) {
		if err != nil {
			return 0, err
		}
		n++
	}
	return n, nil
}

// DeletePrefix deletes all keys with a prefix, and returns how many it has deleted. It is not atomic: after an error, some keys are
// deleted and others not. A key that somebody writes meanwhile may stay. The prefix must not be empty, so that a variable without a value
// does not delete everything. Errors: *Error.
func (c *Client) DeletePrefix(ctx context.Context, prefix string) (_ int, err error) {
	ctx, o := c.observe(ctx, "delete prefix", prefix)
	defer o.end(&err)
	if prefix == "" {
		return 0, &Error{Op: "delete prefix", Outcome: api.Aborted, Err: &api.InvalidError{Where: "prefix", Detail: "is empty"}}
	}
	items := c.List(ctx, ListOptions{Prefix: prefix, KeysOnly: true, PageSize: api.MaxListLimit})
	return c.DeleteItems(ctx, items, nil)
}

// DeleteItems deletes the keys of a listing, many at a time, and returns how many it has deleted. A key that was written after it was
// listed stays. It is not atomic: after an error, some keys are deleted and others not. progress, if not nil, is called after every batch
// with the number so far, by one goroutine at a time.
//
// Errors: those that items yields; *Error with the first of the keys that were sent together.
func (c *Client) DeleteItems(ctx context.Context, items iter.Seq2[Item, error], progress func(deleted int)) (_ int, err error) {
	ctx, o := c.observe(ctx, "delete items", "")
	defer o.end(&err)
	b, err := c.newBulk(ctx, "delete")
	if err != nil {
		return 0, err
	}
	if progress != nil {
		b.progress = func(r ImportResult) { progress(r.Written) }
	}
	b.send = func(batch []bulkItem) error { return b.delete(ctx, batch) }
	r, err := b.run(items, deleteItem)
	return r.Written, err
}

// deleteItem returns the operation that deletes an item unless it was written since.
//
// The key group/journals of a consumer group leads, because the delete of a worker's key, which sorts after it, makes the other workers
// scan. They must then know that missing positions are not those of new journals.
func deleteItem(item *Item) (bulkItem, error) {
	if item.Folded {
		return bulkItem{}, errFolded
	}
	op := deleteOp(item.Key)
	unchanged := api.TxnCondition{Test: api.TestVersion, Key: op.Key, Version: item.Version}
	return bulkItem{op: op, when: unchanged, leads: strings.HasSuffix("/"+item.Key, "/"+keyformat.GroupJournals)}, nil
}

// delete deletes those keys of a batch that still have their versions. Because of these conditions the request may be repeated after an
// unknown outcome: keys that are then absent were deleted by an earlier attempt.
func (b *bulk) delete(ctx context.Context, batch []bulkItem) error {
	gone, repeated := 0, false
	for n := 1; len(batch) > 0; {
		err := b.transact(ctx, batch, nil)
		if err == nil {
			break
		}
		left, absent := withoutFailed(batch, err)
		switch {
		case len(left) < len(batch):
			if batch = left; repeated {
				gone += absent
			}
		case !errors.Is(err, ErrUnknownOutcome), n >= b.c.cfg.MaxAttempts, !pauseAfterConflict(ctx, n):
			return err
		default:
			repeated = true
			n++
		}
	}
	b.count(gone+len(batch), 0)
	return nil
}
