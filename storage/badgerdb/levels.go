package badgerdb

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/y"
)

// lastLevel has most of the data. Badger knows no higher one.
const lastLevel = 6

// levels are the tables of the engine at one moment. They are never changed.
type levels struct {
	// Level 0 has the newest table first. The tables of each other level do not overlap, and are sorted by key.
	tables [lastLevel + 1][]*tableFile
	users  atomic.Int32
}

// edit replaces tables.
type edit struct {
	remove []*tableFile
	add    []*tableFile
	level  int // of the added tables
}

// newLevels sorts the tables. The caller must release the result.
func newLevels(tables [lastLevel + 1][]*tableFile) *levels {
	slices.SortFunc(tables[0], func(a, b *tableFile) int { return cmp.Compare(b.maxVersion, a.maxVersion) })
	for _, level := range tables[1:] {
		slices.SortFunc(level, func(a, b *tableFile) int { return bytes.Compare(a.firstKey(), b.firstKey()) })
	}
	return hold(tables)
}

// hold returns levels of sorted tables, which stay mapped until they are released.
func hold(tables [lastLevel + 1][]*tableFile) *levels {
	l := &levels{tables: tables}
	l.users.Store(1)
	for _, t := range l.all() {
		t.users.Add(1)
	}
	return l
}

// with returns the levels after an edit. The caller must release them.
func (l *levels) with(e edit) *levels {
	var tables [lastLevel + 1][]*tableFile
	for i, level := range l.tables {
		tables[i] = slices.DeleteFunc(slices.Clone(level), func(t *tableFile) bool { return slices.Contains(e.remove, t) })
	}
	tables[e.level] = append(tables[e.level], e.add...)
	return newLevels(tables)
}

func (l *levels) release() {
	if l.users.Add(-1) > 0 {
		return
	}
	for _, t := range l.all() {
		t.release()
	}
}

func (l *levels) all() []*tableFile { return slices.Concat(l.tables[:]...) }

// has reports whether a table is on a level.
func (l *levels) has(t *tableFile, level int) bool {
	if level == 0 {
		return slices.Contains(l.tables[0], t)
	}
	rest := from(l.tables[level], t.firstKey())
	return len(rest) > 0 && rest[0] == t
}

// lastCommit returns the number of the newest commit in the tables.
func (l *levels) lastCommit() (last uint64) {
	for _, t := range l.all() {
		last = max(last, t.maxVersion)
	}
	return last
}

// getOutside returns the newest version of key up to a commit, with a copy of its value, without some tables. Its Version is 0 if there
// is none. It does not rely on newer versions being on lower levels: Badger's compactions within level 0 can mix old and new ones.
func (l *levels) getOutside(without []*tableFile, key []byte, commit uint64) (y.ValueStruct, error) {
	return l.getBetween(nil, without, key, 0, commit)
}

// getBetween is getOutside for the versions after a commit. If there is none, the result has that commit as its Version. The copy
// is in room if it fits.
func (l *levels) getBetween(room []byte, without []*tableFile, key []byte, after, commit uint64) (newest y.ValueStruct, err error) {
	newest.Version = after
	versioned, hash := y.KeyWithTs(key, commit), y.Hash(key)
	var (
		c      *cursor
		unread uint64 // the newest version that a damaged table may have
	)
	search := func(run []*tableFile) {
		t := run[0]
		if t.maxVersion <= newest.Version || bytes.Compare(key, t.firstKey()) < 0 || slices.Contains(without, t) {
			return
		}
		if c == nil {
			c = newCursor(run, false, nil)
		}
		found, failed := c.find(run, versioned, hash)
		switch {
		case failed != nil:
			err, unread = failed, max(unread, t.maxVersion)
		case found && y.ParseTs(c.key) > newest.Version:
			newest = y.ValueStruct{Meta: c.value.Meta, Value: append(room[:0], c.value.Value...), Version: y.ParseTs(c.key)}
		}
	}
	for i := range l.tables[0] {
		search(l.tables[0][i : i+1])
	}
	for _, level := range l.tables[1:] {
		if rest := from(level, key); len(rest) > 0 {
			search(rest[:1])
		}
	}
	if c != nil {
		c.release()
	}
	if unread > newest.Version {
		return y.ValueStruct{}, err
	}
	return newest, nil
}

// from returns the tables of a level after 0 that do not end before key.
func from(level []*tableFile, key []byte) []*tableFile {
	return level[sort.Search(len(level), func(i int) bool { return bytes.Compare(level[i].lastKey(), key) >= 0 }):]
}

// within returns the tables that overlap [start, end). The caller must release them.
func (l *levels) within(start, end []byte) *levels {
	var tables [lastLevel + 1][]*tableFile
	for _, t := range l.tables[0] {
		if t.overlaps(start, end) {
			tables[0] = append(tables[0], t)
		}
	}
	for i := 1; i <= lastLevel; i++ {
		level := from(l.tables[i], start)
		tables[i] = level[:sort.Search(len(level), func(i int) bool { return !level[i].overlaps(start, end) })]
	}
	return hold(tables)
}

// iterator returns all versions in the tables. It must be closed before the levels are released.
func (l *levels) iterator(reverse bool, err *error) iterator {
	runs := slices.Collect(slices.Chunk(l.tables[0], 1))
	for _, level := range l.tables[1:] {
		if len(level) > 0 {
			runs = append(runs, level)
		}
	}
	return mergeRuns(runs, reverse, err)
}
