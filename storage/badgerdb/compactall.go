package badgerdb

import "bytes"

// compactAll merges all commits so far into the last level, without rests.
func (c *compactor) compactAll() error {
	defer c.pacer.hurry()()
	c.merging.Lock()
	defer c.merging.Unlock()
	defer c.pacer.idle()
	all := &fullMerge{policy: &c.policy, commit: c.tree.lastCommit(), lastID: c.tree.lastID.Load()}
	for {
		if merged, err := c.mergeOnce(all.next); !merged {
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
			f.start = keyAfter(t.lastKey())
			return merge{tables: []*tableFile{t}, level: min(f.level+1, lastLevel)}, true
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
