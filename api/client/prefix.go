package client

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/batches"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// DeletePrefix deletes all keys with a prefix, and returns how many it has deleted. It is not atomic: after an error, some keys are
// deleted and others not. A key that somebody writes meanwhile may stay. The prefix must not be empty, so that a variable without a value
// does not delete everything.
//
// Errors: *Error; ErrProtected, before anything is deleted, if the prefix has a journal's counter or a key of a consumer group. Use
// DeleteJournal or DeleteGroup first.
func (c *Client) DeletePrefix(ctx context.Context, prefix string) (_ int, err error) {
	ctx, o := c.observe(ctx, "delete prefix", prefix)
	defer o.end(&err)
	if prefix == "" {
		return 0, &Error{Op: "delete prefix", Outcome: api.Aborted, Err: &api.InvalidError{Where: "prefix", Detail: "is empty"}}
	}
	return c.DeleteItems(ctx, c.ListDeletable(ctx, prefix), nil)
}

// heldKeyBytes bounds the memory for the keys that ListDeletable has checked. It lists the rest twice.
const heldKeyBytes = 32 << 20

// ListDeletable lists the keys with a prefix, for DeleteItems. If one of them is protected, it yields only an error. Like DeleteItems, it
// rests while the nodes have other clients.
//
// Errors: *Error; ErrProtected.
func (c *Client) ListDeletable(ctx context.Context, prefix string) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		rest := ListOptions{Prefix: prefix, KeysOnly: true, isBulk: true}
		var held []Item
		room := heldKeyBytes
		for item, err := range c.List(ctx, rest) {
			if keyformat.IsProtected(item.ContentType) {
				refusal := fmt.Errorf("%w: %s", ErrProtected, keyformat.WhyUndeletable(item.Key, item.ContentType))
				err = &Error{Op: "delete prefix", Key: prefix, Outcome: api.Aborted, Err: refusal}
			}
			switch {
			case err != nil:
				yield(Item{}, err)
				return
			case room > 0:
				held = append(held, item)
				room -= len(item.Key) + batches.ItemBytes
			case rest.Start == "":
				rest.Start = item.Key
			}
		}
		for _, item := range held {
			if !yield(item, nil) {
				return
			}
		}
		if rest.Start != "" {
			c.List(ctx, rest)(yield)
		}
	}
}

// DeleteItems deletes the keys of a listing, many at a time, and returns how many it has deleted. A key that was written after it was
// listed stays. It is not atomic: after an error, some keys are deleted and others not. progress, if not nil, is called after every batch
// with the number so far, by one goroutine at a time.
//
// Errors: those that items yields; *Error with the first of the keys that were sent together; ErrProtected when it reaches a
// protected key, which ListDeletable finds beforehand.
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
func deleteItem(item *Item) (bulkItem, error) {
	if item.Folded {
		return bulkItem{}, errFolded
	}
	op := deleteOp(item.Key)
	unchanged := api.TxnCondition{Test: api.TestVersion, Key: op.Key, Version: item.Version}
	return bulkItem{op: op, when: unchanged}, nil
}

// delete deletes those keys of a batch that still have their versions. Because of these conditions the request may be repeated after an
// unknown outcome: keys that are then absent were deleted by an earlier attempt.
func (b *bulk) delete(ctx context.Context, batch []bulkItem) error {
	gone, repeated := 0, false
	for n := 1; len(batch) > 0; {
		err := b.transact(ctx, batch)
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
