package keyspace

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/storage/command"
)

// Load reads at once those of some keys that Get would read one by one.
func (v *View) Load(keys [][]byte) { v.Fail(v.fetch(v.unread(keys))) }

// Prefetch is Load for keys whose values may not be needed. If those are too large for one read, it leaves them to Get and Exists.
func (v *View) Prefetch(keys [][]byte) {
	if len(keys) > 1 {
		v.prefetch(v.unread(keys))
	}
}

func (v *View) prefetch(keys [][]byte) {
	err := v.fetch(keys)
	// With a small claim, as that of merged reads, the caller has a cheaper way than DB.versions.
	if isTooLarge(err) && budget.Of(v.ctx).Limit() > MaxBytes {
		v.tooLarge = keys
		return
	}
	v.Fail(err)
}

func isTooLarge(err error) bool {
	return errors.Is(err, api.ErrTooLarge) || errors.Is(err, budget.ErrTooLarge)
}

// unread returns the keys whose values the View does not know, each once.
func (v *View) unread(keys [][]byte) (unread [][]byte) {
	for _, key := range keys {
		if e := v.use(key); !e.fetched && !e.newValue {
			unread = append(unread, key)
		}
	}
	return distinct(unread)
}

// fetch reads keys that the View has not changed.
func (v *View) fetch(keys [][]byte) error {
	if len(keys) == 0 || v.err != nil {
		return v.err
	}
	claim := budget.Of(v.ctx)
	memory := claim.Bytes()
	late := timeLeft(v.ctx) < Timeout/2
	items, err := v.db.store.Read(v.ctx, keys)
	switch {
	case isTooLarge(err):
		claim.Reuse(memory)
		return err
	case late && errors.Is(err, api.ErrUnavailable) && timeLeft(v.ctx) <= 0: // the job has used up its time, not the partition
		return errNoTime
	case err != nil:
		return err
	}
	v.reads++
	for i := range items {
		it, e := &items[i], v.entry(keys[i])
		e.Item = Item{Exists: it.Version != 0, Value: it.Value, ContentType: it.ContentType, TTL: ttlOf(it.TTL)}
		e.fetched = true
		e.see(it.Version)
		memory += int64(len(it.Value) + len(it.ContentType))
	}
	claim.Reuse(min(memory, claim.Bytes())) // the store may have read the values twice
	return nil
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
