package badgerdb

import (
	"bytes"
	"context"
)

// compactAll merges all commits so far into the last level. It stops within a slice of a merge when ctx ends.
func (c *compactor) compactAll(ctx context.Context, all *fullMerge) error {
	defer c.choose()()
	defer c.pacer.idle()
	all.policy, all.tree = &c.policy, c.tree
	all.commit, all.lastID = c.tree.lastCommit(), c.tree.lastID.Load()
	for !all.done {
		if err := c.mergeFor(ctx, all); err != nil {
			return err
		}
	}
	return nil
}

// mergeFor takes one step of a full merge. Salvage runs between two steps.
func (c *compactor) mergeFor(ctx context.Context, all *fullMerge) error {
	c.merging.Lock()
	defer c.merging.Unlock()
	defer c.pacer.endWith(ctx)()
	if _, err := c.mergeOnce(all.next); err != nil {
		return err
	}
	if all.err != nil {
		return all.err
	}
	return context.Cause(ctx)
}

// fullMerge chooses the merges of compactAll. It passes over each level once, so it ends although commits go on. It also yields to the
// merges that the policy asks for, because the levels must keep their shape during the hours that a large engine takes. Those merges move
// no version upwards, so they undo nothing.
type fullMerge struct {
	// mustRewrite reports whether a table of the last level needs a merge of its own.
	mustRewrite func(*tableFile) (bool, error)
	// onStep is called before each step, with the size of the tables that are still to come. It may be nil.
	onStep func(bytesLeft int64)

	policy         *policy
	tree           *tree
	commit, lastID uint64 // when it began

	// level is the one that it passes over. The levels above it have only later commits, and so do its keys outside of [start, last].
	level       int
	start, last []byte
	// levelID is the highest ID of a table when it reached the level.
	levelID uint64

	yielded int // how many of the two merges of yield have had their chance since the last step
	done    bool
	err     error // of mustRewrite
}

func (f *fullMerge) next(l *levels, room int64) (merge, bool) {
	if f.onStep != nil {
		f.onStep(f.bytesLeft(l))
	}
	if zero := l.tables[0]; len(zero) > 0 && zero[len(zero)-1].maxVersion <= f.commit {
		return f.policy.mergeLevelZero(l, room), true
	}
	if m, needed := f.yield(l, room); needed {
		return m, true
	}
	switch t := f.nextTable(l); {
	case t == nil:
		f.done = true
		return merge{}, false
	case f.level == lastLevel:
		return f.rewrite(t)
	default:
		return f.mergeDown(l, t), true
	}
}

// yield returns a merge that later commits need. Two may run between two steps of the full merge: one of level 0, and the one that the
// policy needs most. The policy alone would neglect level 0, because the full merge overfills the levels that it merges into.
//
// Level 0 does not get its own turn while the base level is too large. One merge brings up to 16 times as much into that level as the other
// takes out. So beside a heavy writer it would grow without a limit, and a pass over it would never end. The policy lets level 0 grow
// instead, which slows the writer down.
func (f *fullMerge) yield(l *levels, room int64) (merge, bool) {
	if f.yielded == 0 {
		if f.yielded++; f.policy.backlog(l) >= 1 && !f.policy.baseIsTooLarge(l) {
			return f.policy.mergeLevelZero(l, room), true
		}
	}
	if f.yielded == 1 {
		f.yielded++
		if m, needed := f.policy.next(l, room); needed {
			return m, true
		}
	}
	f.yielded = 0
	return merge{}, false
}

// nextTable returns the next table of the level, or of a deeper one. It returns nil at the end of the last level.
func (f *fullMerge) nextTable(l *levels) *tableFile {
	for {
		if f.last != nil {
			if rest := from(l.tables[f.level], f.start); len(rest) > 0 && bytes.Compare(rest[0].firstKey(), f.last) <= 0 {
				return rest[0]
			}
		}
		if f.level == lastLevel {
			return nil
		}
		f.level, f.start, f.last = f.level+1, nil, nil
		f.levelID = f.tree.lastID.Load()
		if tables := l.tables[f.level]; len(tables) > 0 {
			f.last = tables[len(tables)-1].lastKey()
		}
	}
}

// mergeDown returns the merge of a table into the next level. The rest that a partial merge leaves is the next table. On the base level
// later commits could fill that again for ever. So there the merge is whole; the size of the next level does not follow the data.
func (f *fullMerge) mergeDown(l *levels, t *tableFile) merge {
	partial := f.level > f.policy.baseLevel(l)
	merged := t.lastKey()
	if partial {
		merged = t.firstKey()
	}
	if bytes.Compare(merged, f.start) >= 0 {
		f.start = keyAfter(merged)
	}
	return merge{tables: []*tableFile{t}, level: f.level + 1, partial: partial}
}

// rewrite returns the merge of a table of the last level, if it needs one. The tables that this merge writes are examined next.
func (f *fullMerge) rewrite(t *tableFile) (merge, bool) {
	var needed bool
	if needed, f.err = f.mustRewrite(t); needed {
		return merge{tables: []*tableFile{t}, level: lastLevel}, true
	}
	f.start = keyAfter(t.lastKey())
	return merge{}, false
}

// bytesLeft returns the size of the tables from before the start that have been neither replaced nor examined.
func (f *fullMerge) bytesLeft(l *levels) (sum int64) {
	for level, tables := range l.tables {
		if level == lastLevel && f.level == lastLevel {
			tables = from(tables, f.start)
		}
		for _, t := range tables {
			if t.id <= f.lastID {
				sum += t.size()
			}
		}
	}
	return sum
}
