package badgerdb

import "bytes"

// compactAll merges all commits so far into the last level, without rests.
func (c *compactor) compactAll() error {
	defer c.pacer.hurry()()
	c.choosing.Lock()
	defer c.choosing.Unlock()
	defer c.pacer.idle()
	all := &fullMerge{policy: &c.policy, commit: c.tree.lastCommit(), lastID: c.tree.lastID.Load()}
	for {
		c.merging.Lock() // Salvage runs between two merges
		merged, err := c.mergeOnce(all.next)
		c.merging.Unlock()
		if !merged {
			return err
		}
	}
}

// fullMerge chooses the merges of compactAll. It passes over each level once, so it ends although commits go on.
type fullMerge struct {
	policy         *policy
	commit, lastID uint64 // when it began

	level       int    // that it passes over
	start, last []byte // the keys there that are still to come
	yielded     bool   // the last merge was one of later commits
}

func (f *fullMerge) next(l *levels, room int64) (merge, bool) {
	if zero := l.tables[0]; len(zero) > 0 && zero[len(zero)-1].maxVersion <= f.commit {
		return f.policy.mergeLevelZero(l, room), true
	}
	if f.yielded = !f.yielded && f.policy.backlog(l) >= 1; f.yielded {
		return f.policy.mergeLevelZero(l, room), true
	}
	for {
		if t := f.nextTable(l); t != nil {
			return f.mergeTable(l, t), true
		}
		if f.level == lastLevel {
			return merge{}, false
		}
		f.level, f.start, f.last = f.level+1, nil, nil
		if tables := l.tables[f.level]; len(tables) > 0 {
			f.last = tables[len(tables)-1].lastKey()
		}
	}
}

// mergeTable returns the merge of a table of the level. The rest that a partial merge leaves is the next table. On the base level later
// commits could fill that again for ever. So there the merge is whole; the size of the next level does not follow the data.
func (f *fullMerge) mergeTable(l *levels, t *tableFile) merge {
	partial := f.level < lastLevel && f.level > f.policy.baseLevel(l)
	if !partial {
		f.start = keyAfter(t.lastKey())
	}
	return merge{tables: []*tableFile{t}, level: min(f.level+1, lastLevel), partial: partial}
}

// nextTable returns the next table of the level, or nil. On the last level it takes only those in which an earlier merge has kept versions
// for a view, which may be closed now.
func (f *fullMerge) nextTable(l *levels) *tableFile {
	if f.last == nil {
		return nil
	}
	for _, t := range from(l.tables[f.level], f.start) {
		if bytes.Compare(t.firstKey(), f.last) > 0 {
			break
		}
		if f.level < lastLevel || t.id <= f.lastID && t.staleBytes > 0 {
			return t
		}
	}
	return nil
}
