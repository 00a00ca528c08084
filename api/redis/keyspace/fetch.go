package keyspace

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// Load reads at once those of some keys that Get would read one by one.
func (v *View) Load(keys [][]byte) { v.Fail(v.fetch(v.unread(keys))) }

// Prefetch is Load for keys whose values may not be needed. If those are too large for one read, it leaves them to Get and Exists.
func (v *View) Prefetch(keys [][]byte) {
	if len(keys) > 1 {
		v.prefetch(v.unread(keys), false)
	}
}

func (v *View) prefetch(keys [][]byte, apart bool) {
	err := v.fetchIn(v.ctx, keys, apart)
	if isTooLarge(err) {
		v.tooLarge, v.sparse = keys, true
		return
	}
	v.Fail(err)
}

func isTooLarge(err error) bool {
	return errors.Is(err, api.ErrTooLarge) || errors.Is(err, budget.ErrTooLarge)
}

// Has reports whether the View knows the values of keys, so that commands on them will not wait for a read.
func (v *View) Has(keys [][]byte) bool { return len(v.missing(keys)) == 0 }

// unread is missing for keys that the job uses.
func (v *View) unread(keys [][]byte) [][]byte {
	for _, key := range keys {
		v.use(key)
	}
	return v.missing(keys)
}

// missing returns the keys whose values the View does not know, each once.
func (v *View) missing(keys [][]byte) (missing [][]byte) {
	for _, key := range keys {
		if e := v.entry(key); !e.fetched && !e.newValue {
			missing = append(missing, key)
		}
	}
	return distinct(missing)
}

// fetch reads keys that the View has not changed.
func (v *View) fetch(keys [][]byte) error { return v.fetchIn(v.ctx, keys, false) }

// fetchIn is fetch in the time of ctx. With apart, each partition may be read at another moment.
func (v *View) fetchIn(ctx context.Context, keys [][]byte, apart bool) error {
	switch {
	case len(keys) == 0 || v.err != nil:
		return v.err
	case v.base != nil:
		return v.fetchBelow(keys)
	}
	read, moments := Store.Read, 1
	if apart && v.db.spread(keys) {
		read, moments = Store.ReadEach, unconfirmed
	}
	claim := budget.Of(ctx)
	others := claim.Bytes() - v.loaded
	defer func() { claim.Reuse(min(others+v.loaded, claim.Bytes())) }() // the store may have read the values twice
	late := timeLeft(ctx) < Timeout/2
	began := time.Now()
	items, err := read(v.db.store, ctx, keys)
	switch {
	case late && errors.Is(err, api.ErrUnavailable) && timeLeft(ctx) <= 0: // the job has used up its time, not the partition
		return errNoTime
	case err != nil:
		return err
	}
	v.reads += moments
	v.store(keys, items)
	v.noteTimes(keys, items, began)
	return nil
}

// noteTimes notes what expireOutlived needs of a read.
func (v *View) noteTimes(keys [][]byte, items []txn.Item, began time.Time) {
	for i := range items {
		if items[i].Version == 0 {
			v.missedAt = time.Now()
		} else if ttl := items[i].TTL; ttl != 0 {
			v.entry(keys[i]).dueAt = began.Add(ttl - time.Millisecond) // the partition clock is rounded down
		}
	}
}

// expireOutlived lets the keys expire that may have been overdue when another was found absent. The commit then fails. Otherwise a job
// could find a pointer just before its deadline, and then miss the target that has the same deadline.
func (v *View) expireOutlived(ctx context.Context) {
	due := v.keys(func(e *entry) bool { return e.read && !e.dueAt.IsZero() && !e.dueAt.After(v.missedAt) })
	if len(due) > 0 {
		v.db.store.Expire(ctx, due)
	}
}

// spread reports whether keys are in several partitions.
func (db *DB) spread(keys [][]byte) bool {
	return slices.ContainsFunc(keys[1:], func(key []byte) bool { return db.store.Partition(key) != db.store.Partition(keys[0]) })
}

// store notes what a read has found.
func (v *View) store(keys [][]byte, items []txn.Item) {
	for i := range items {
		it, e := &items[i], v.entry(keys[i])
		e.Item = Item{Exists: it.Version != 0, Value: it.Value, ContentType: it.ContentType, TTL: ttlOf(it.TTL)}
		e.fetched = true
		e.see(it.Version)
		v.loaded += int64(len(it.Value) + len(it.ContentType))
	}
}

// fetchVersions reads the versions of the keys that prefetch has left.
func (v *View) fetchVersions() {
	keys := slices.DeleteFunc(slices.Clone(v.tooLarge), func(key []byte) bool { return v.entry(key).known() })
	v.tooLarge = nil
	if len(keys) == 0 || v.err != nil {
		return
	}
	versions, err := v.db.versions(v.ctx, keys)
	v.Fail(err)
	v.reads++
	for i, version := range versions {
		e := v.entry(keys[i])
		e.Exists = version != 0
		e.fetched = !e.Exists
		e.see(version)
	}
}

// see notes the stored version, unless a reply depends on an earlier one. The commit must then compare that.
func (e *entry) see(version command.Version) {
	if !e.read {
		e.version = version
	}
}

// known reports whether the View knows if the key exists.
func (e *entry) known() bool { return e.fetched || e.newValue || e.Exists }
