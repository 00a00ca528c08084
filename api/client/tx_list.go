package client

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/ring"
)

// listRead is a range as Tx.List has read it.
type listRead struct {
	covered Range  // ends with the last key that List has returned, if it has reached its limit
	count   int    // of the stored keys in covered
	items   []Item // those keys, unless the transaction had read them with the same version before
}

// addConditions adds to t the condition that the range is as it was read. Versions are never reused, so they show that each key is
// unchanged, and the count then shows that there is no other. It does not matter that the page was no snapshot.
func (l *listRead) addConditions(t *Txn) {
	for _, it := range l.items {
		t.IfVersion(it.Key, it.Version)
	}
	t.IfCount(l.covered, l.count, l.count)
}

// List returns the first limit keys of r in byte order, with their values. limit is 1 to 1,000. Fewer items mean that r has no more.
// The result includes what this transaction has written; those items have no Version and no TTL. The caller owns it.
//
// The transaction runs again if a key in r changes, disappears or appears before the commit. If List returns limit items, keys after
// the last one do not matter. Each listed key and each List takes one of the commit's 1,024 conditions and operations. A transaction
// may call List 16 times.
//
// Errors: *Error. List fails after an Add, AddField or Patch of one of the keys, an Append to a journal that r overlaps, or a delete of a
// range that r overlaps.
func (tx *Tx) List(ctx context.Context, r Range, limit int) (_ []Item, err error) {
	ctx, o := tx.client.observe(ctx, "txn list", r.Prefix)
	defer o.end(&err)
	if err := tx.checkRange(r, limit); err != nil {
		return nil, tx.refuseRead(r.Prefix, err)
	}
	stored, err := tx.listStored(ctx, r, limit)
	if err != nil {
		return nil, err
	}
	items := tx.withWrites(stored, r)
	if len(items) >= limit {
		items = items[:limit]
		r.End = items[limit-1].Key + "\x00"
		stored = slices.DeleteFunc(stored, func(it Item) bool { return it.Key >= r.End })
	}
	if len(stored) > api.MaxRangeKeys {
		tooMany := &api.LimitError{What: "range, with the keys deleted in it,", Limit: api.MaxRangeKeys, Actual: int64(len(stored)), Unit: "keys"}
		return nil, tx.refuseRead(r.Prefix, tooMany)
	}
	for i := range items {
		if err := tx.writeSet[items[i].Key].unknown; err != nil {
			return nil, tx.refuseRead(items[i].Key, err)
		}
		items[i].Value = bytes.Clone(items[i].Value)
	}
	tx.recordList(r, stored)
	return items, nil
}

// checkRange rejects what a node would reject only at the commit, and a range whose keys are unknown until then.
func (tx *Tx) checkRange(r Range, limit int) error {
	if !ring.HasTag([]byte(tx.client.space.full(r.Prefix))) {
		return &api.InvalidError{Where: "the prefix of a range", Detail: "must contain a complete {tag}, as {jobs}/ does, which keeps its keys in one partition"}
	}
	if tx.deletesIn(r) {
		return errRangeDeleted
	}
	return cmp.Or(checkRangeLimit(limit), tx.checkAppendedIn(r))
}

// listStored reads so many keys of r that limit are left after the transaction's deletes.
func (tx *Tx) listStored(ctx context.Context, r Range, limit int) (stored []Item, _ error) {
	for key, w := range tx.writeSet {
		if w.deleted() && r.contains(key) {
			limit++
		}
	}
	tx.retrier.beforeRead(ctx, tx.client.space.full(r.Prefix))
	opts := ListOptions{Prefix: r.Prefix, Start: r.Start, End: r.End, Limit: limit, PageSize: api.MaxListLimit}
	for it, err := range tx.client.List(ctx, opts) {
		if err != nil {
			return nil, err
		}
		stored = append(stored, it)
	}
	return stored, nil
}

// withWrites returns the stored items of r as the transaction's writes change them.
func (tx *Tx) withWrites(stored []Item, r Range) []Item {
	items := slices.DeleteFunc(slices.Clone(stored), func(it Item) bool {
		_, written := tx.writeSet[it.Key]
		return written
	})
	for key, w := range tx.writeSet {
		if !w.deleted() && r.contains(key) {
			items = append(items, Item{Key: key, Value: w.value})
		}
	}
	slices.SortFunc(items, func(a, b Item) int { return strings.Compare(a.Key, b.Key) })
	return items
}

// recordList adds a range to what the commit checks. A key that was read before with another version gets both conditions, so the
// commit fails.
func (tx *Tx) recordList(covered Range, stored []Item) {
	l := listRead{covered: covered, count: len(stored)}
	for _, it := range stored {
		first, again := tx.readSet[it.Key]
		if !again {
			tx.remember(it.Key, readEntry{it.Value, it.Version})
		}
		if !again || first.version != it.Version {
			l.items = append(l.items, it)
		}
	}
	tx.lists = append(tx.lists, l)
}
