package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// ImportOptions are the options of Import. The zero value writes every item.
type ImportOptions struct {
	IfAbsent bool // write only keys that do not exist
	// IfUnchanged protects the writes that were made after the items were read. An item with a Version is written only if its key is absent
	// or still has that version. Otherwise the key keeps its value, TTL and content type. Each key must occur only once, because the write
	// of an earlier item is a change too. IfUnchanged needs the permission to read, and has no effect beside IfAbsent.
	IfUnchanged bool
	// OnChanged, if set, is called with each key that counts as ImportResult.Changed, under the same rules as Progress.
	OnChanged func(key string)
	// OnProtected, if set, is called with each item's key that is left out because it, or the key in its place, is protected. The rules
	// of Progress apply.
	OnProtected func(key string)
	// Progress, if set, is called after every batch with the result so far, by one goroutine at a time. It must not block.
	Progress func(ImportResult)
}

// ImportResult is what an Import has done.
type ImportResult struct {
	Written int // items that were written
	Existed int // items that IfAbsent left out
	Changed int // items that IfUnchanged left out, whose keys have another version and another value
	Equal   int // items that IfUnchanged left out, whose keys have another version but the same value, as after an earlier Import
}

// Import writes many items, much faster than Put. Of each item it takes Key, Value, TTL, ContentType and ContentEncoding, so the items of
// a listing of another cluster will do; a listing has no content types, but Export has. Keys that are not among the items stay as they are.
//
// The items are sent in batches, several at a time. Each batch is written once and completely or not at all, also if a node dies. If
// the same key occurs more than once, the last item counts, or with IfAbsent the first.
//
// Import is not atomic: after an error, or if ctx ends, some items are written and others not. It is safe to run it again with the same
// items. An error that items yields ends it and is returned as it is. Do not modify values until Import returns.
//
// Import writes no protected key: no counter of a journal, and no position or definition of a consumer group. It leaves these out, writes
// all other items, and then returns ErrRestoreIncomplete. Entries and effects are ordinary keys to it, as to Put. To copy journals, use
// ImportBackup or the command "ringkv import".
//
// Errors: *Error with the key, or with the first of several keys that were sent together.
func (c *Client) Import(ctx context.Context, items iter.Seq2[Item, error], opts ImportOptions) (_ ImportResult, err error) {
	ctx, o := c.observe(ctx, "import", "")
	defer o.end(&err)
	b, err := c.newBulk(ctx, "import")
	if err != nil {
		return ImportResult{}, err
	}
	b.progress = opts.Progress
	write := func(batch []bulkItem) error {
		if opts.IfUnchanged && !opts.IfAbsent {
			return b.writeUnchanged(ctx, batch, opts.OnChanged)
		}
		return b.write(ctx, batch, opts.IfAbsent)
	}
	var protected string // one of the keys that were left out
	var leftOut int
	b.send = func(batch []bulkItem) error {
		err := write(batch)
		if len(batch) > 1 || !errors.Is(err, ErrProtected) { // halves finds the key
			return err
		}
		b.record(func(*ImportResult) {
			leftOut++
			protected = string(batch[0].op.Key)
			if opts.OnProtected != nil {
				opts.OnProtected(protected)
			}
		})
		return nil
	}
	result, err := b.run(items, func(item *Item) (it bulkItem, err error) {
		it.op, err = importOp(item, c.space)
		it.version = item.Version
		if opts.IfAbsent || opts.IfUnchanged && item.Version != 0 {
			it.when = api.TxnCondition{Test: api.TestAbsent, Key: it.op.Key}
		}
		return it, err
	})
	if err != nil || leftOut == 0 {
		return result, err
	}
	const text = `%w: left out %d protected keys of journals or consumer groups, such as this one: "ringkv import" can create journals`
	return result, &Error{Op: "import", Key: protected, Outcome: api.Committed, Err: fmt.Errorf(text, ErrRestoreIncomplete, leftOut)}
}

// importOp returns the operation that writes an item. Errors: *api.InvalidError, *api.LimitError.
func importOp(it *Item, space keySpace) (api.TxnOp, error) {
	op := api.TxnOp{
		Kind: api.OpPut, Key: []byte(it.Key), Value: it.Value, TTL: it.TTL, ContentType: keyformat.JoinMediaType(it.ContentType, it.ContentEncoding),
	}
	if op.ContentType == "" && it.ContentEncoding != "" {
		op.ContentType = keyformat.JoinMediaType(api.TypeOctetStream, it.ContentEncoding)
	}
	if it.TTL < 0 || it.TTL > api.MaxTTL {
		return op, &api.InvalidError{Where: "ttl", Detail: fmt.Sprintf("is %v: must be 1ms to %v", it.TTL, api.MaxTTL)}
	}
	if it.Folded {
		return op, errFolded
	}
	return op, space.check(it.Key)
}

// write writes a batch, without the keys that turn out to exist.
func (b *bulk) write(ctx context.Context, batch []bulkItem, ifAbsent bool) error {
	all := len(batch)
	if ifAbsent {
		batch = firstOfEachKey(batch)
	}
	for len(batch) > 0 {
		err := b.transact(ctx, batch, ExactlyOnce())
		if err == nil {
			break
		}
		left, _ := withoutFailed(batch, err)
		if len(left) == len(batch) {
			return err
		}
		batch = left
	}
	b.count(len(batch), all-len(batch))
	return nil
}

// firstOfEachKey returns batch without repeated keys.
func firstOfEachKey(batch []bulkItem) []bulkItem {
	seen := make(map[string]bool, len(batch))
	first := make([]bulkItem, 0, len(batch))
	for _, it := range batch {
		if key := string(it.op.Key); !seen[key] {
			seen[key] = true
			first = append(first, it)
		}
	}
	return first
}

// withoutFailed returns batch without the items whose conditions did not hold; err is the answer to it. absent is how many of their keys
// do not exist.
func withoutFailed(batch []bulkItem, err error) (left []bulkItem, absent int) {
	var failed *api.TxnFailedError
	if !errors.As(err, &failed) {
		return batch, 0
	}
	out := make(map[string]bool, len(failed.Failed))
	for _, f := range failed.Failed {
		if f.In == api.SectionIf {
			out[string(f.Key)] = true
		}
		if f.Version == 0 {
			absent++
		}
	}
	left = slices.DeleteFunc(slices.Clone(batch), func(it bulkItem) bool { return out[string(it.op.Key)] })
	return left, absent
}
