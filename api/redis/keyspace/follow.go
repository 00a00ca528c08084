package keyspace

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/internal/load/budget"
)

// maxSharedBytes limits the writes of a round, and its replies. Larger ones gain nothing from sharing a commit.
const maxSharedBytes = MaxBytes / 2

// errNotShared ends a job whose read has failed on a shared view. It gets its own error when it runs first.
var errNotShared = Abort("the command must run alone")

// follow runs a job after those that v contains. The job has a View of its own on top of v, so it has its own limits, and a refusal drops
// only its own writes. follow reports false if the job must wait for another commit. It has then left nothing in v.
func (v *View) follow(ctx context.Context, job *Job) (Result, bool) {
	if v.replied >= maxSharedBytes || v.sparse {
		return Result{}, false
	}
	claim := budget.Of(ctx)
	before := claim.Bytes() - v.loaded
	top := &View{ctx: ctx, db: v.db, base: v, entries: make(map[string]*entry, len(job.Reads))}
	result := job.run(top)
	ok := !IsFailure(top.err) && !errors.Is(top.err, errTooMuch) && v.fits(top)
	if ok {
		job.Reads = top.keys((*entry).wasRead)
		v.absorb(top)
	}
	more := max(v.kept+v.held-v.taken, 0) // top had taken that
	v.taken += more
	claim.Set(before + v.loaded + more)
	return result, ok
}

// fits reports whether one commit can have the changes of v and of top.
func (v *View) fits(top *View) bool {
	keys := len(v.used)
	for _, e := range top.used {
		below := v.entry(e.key)
		if !below.used {
			keys++
		}
		// A commit has one event for each key. Watchers must see each deletion, and each value that is replaced or deleted.
		if top.err == nil && below.newValue && e.newValue && (!below.Exists || e.assigned) {
			return false
		}
	}
	return keys <= MaxKeys && v.written+top.written <= maxSharedBytes
}

// absorb adds the reads of top to v, and its writes unless it was refused.
func (v *View) absorb(top *View) {
	for _, e := range top.used {
		below := v.use(e.key)
		below.read = below.read || e.read && !below.newValue
		if top.err != nil {
			continue
		}
		below.Item, below.draft, below.oldTTL = e.Item, e.draft, e.oldTTL
		below.newValue = below.newValue || e.newValue
		below.newTTL = below.newTTL || e.newTTL
		v.sum(below)
	}
	v.replied += top.replied
	v.kept += top.kept
}

// inherit makes the state of a key after the earlier jobs look like the stored one.
func (e *entry) inherit(below *entry) {
	e.Item, e.version = below.Item, below.version
	e.fetched = below.fetched || below.newValue
	e.outdated = below.changed()
	e.oldTTL = below.oldTTL && !below.newTTL
	if below.draft != nil {
		e.draft = below.draft.Clone()
	}
}

// fetchBelow is fetch for a View on top of another.
func (v *View) fetchBelow(keys [][]byte) error {
	if v.base.fetchIn(v.ctx, keys, true) != nil {
		return errNotShared
	}
	for _, key := range keys {
		v.entry(key).inherit(v.base.entry(key))
	}
	return nil
}
