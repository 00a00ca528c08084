package badgerdb

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// lastLevel has most of the data. Badger knows no higher one.
const lastLevel = 6

// levels are the tables of the engine at one moment. They are never changed, and share the lists that an edit has not touched.
//
// They hold their successor. So a table is released when all levels that have it are, without a count for each table.
type levels struct {
	// Level 0 has the newest table first. The tables of each other level do not overlap, and are sorted by key.
	tables     [lastLevel + 1][]*tableFile
	plainBytes [lastLevel + 1]int64 // of each level, without compression
	diskBytes  int64
	commit     uint64 // the newest one in the tables

	users atomic.Int32
	// These are set before the tree releases the levels.
	next *levels
	ends []*tableFile // are released with the levels
}

// edit replaces tables. A table that it removes and adds changes its level.
type edit struct {
	remove []*tableFile
	add    []*tableFile
	level  int // of the added tables
}

// order returns the order of the tables of a level.
func order(level int) func(a, b *tableFile) int {
	if level == 0 {
		return func(a, b *tableFile) int { return cmp.Compare(b.maxVersion, a.maxVersion) }
	}
	return func(a, b *tableFile) int { return bytes.Compare(a.firstKey(), b.firstKey()) }
}

// newLevels sorts the tables. The caller must release the result.
func newLevels(tables [lastLevel + 1][]*tableFile) *levels {
	l := &levels{tables: tables}
	l.users.Store(1)
	for level := range tables {
		slices.SortStableFunc(tables[level], order(level))
		for _, t := range tables[level] {
			t.level = level
			l.count(t, level, 1)
		}
	}
	return l
}

// count adds a table to the sums, or subtracts it.
func (l *levels) count(t *tableFile, level int, sign int64) {
	l.plainBytes[level] += sign * t.plainBytes
	l.diskBytes += sign * t.size()
	l.commit = max(l.commit, t.maxVersion)
}

// with returns the levels after an edit. The caller must release them.
func (l *levels) with(e edit) *levels {
	next := &levels{tables: l.tables, plainBytes: l.plainBytes, diskBytes: l.diskBytes, commit: l.commit}
	next.users.Store(1)
	var copied [lastLevel + 1]bool
	// place returns a private list of a level, and where a table belongs in it.
	place := func(t *tableFile, level int) ([]*tableFile, int) {
		tables := next.tables[level]
		if !copied[level] {
			tables, copied[level] = append(make([]*tableFile, 0, len(tables)+len(e.add)), tables...), true
		}
		i, _ := slices.BinarySearchFunc(tables, t, order(level))
		return tables, i
	}
	for _, t := range e.remove {
		tables, i := place(t, t.level)
		i += slices.Index(tables[i:], t)
		next.tables[t.level] = slices.Delete(tables, i, i+1)
		next.count(t, t.level, -1)
	}
	for _, t := range e.add {
		tables, i := place(t, e.level)
		next.tables[e.level] = slices.Insert(tables, i, t)
		next.count(t, e.level, 1)
	}
	return next
}

func (l *levels) release() {
	for ; l != nil && l.users.Add(-1) == 0; l = l.next {
		for _, t := range l.ends {
			t.release()
		}
	}
}

// len returns the number of tables.
func (l *levels) len() (n int) {
	for _, tables := range l.tables {
		n += len(tables)
	}
	return n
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

// newest returns the newest version of key up to a commit, with a copy of its value. Its Version is 0 if there is none. It does not rely on
// newer versions being on lower levels: Badger's compactions within level 0 can mix old and new ones.
func (l *levels) newest(key []byte, commit uint64) (y.ValueStruct, error) {
	return l.get(nil, key, 0, commit, false)
}

// get is newest for the versions after a commit. If there is none, the result has that commit as its Version. The copy is in room if
// it fits. In the background it leaves the page cache as it is.
func (l *levels) get(room, key []byte, after, commit uint64, background bool) (newest y.ValueStruct, err error) {
	newest.Version = after
	versioned, hash := y.KeyWithTs(key, commit), y.Hash(key)
	var (
		c      *cursor
		unread uint64 // the newest version that a damaged table may have
	)
	search := func(run []*tableFile, last bool) {
		t := run[0]
		if t.maxVersion <= newest.Version || bytes.Compare(key, t.firstKey()) < 0 {
			return
		}
		if c == nil {
			c = newCursor(run, false, nil)
			c.background = background
		}
		found, failed := c.find(run, versioned, hash, last && t.store.streak.long())
		if last {
			t.store.streak.observe(found)
		}
		switch {
		case failed != nil:
			err, unread = failed, max(unread, t.maxVersion)
		case found && y.ParseTs(c.key) > newest.Version:
			newest = y.ValueStruct{Meta: c.value.Meta, Value: append(room[:0], c.value.Value...), Version: y.ParseTs(c.key)}
		}
	}
	for i := range l.tables[0] {
		search(l.tables[0][i:i+1], false)
	}
	for level := 1; level <= lastLevel; level++ {
		if rest := from(l.tables[level], key); len(rest) > 0 {
			search(rest[:1], level == lastLevel)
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

// mayHaveBelow reports whether the Bloom filter of a table on a deeper level has key. A filter that cannot be read may have any key.
func (l *levels) mayHaveBelow(level int, key []byte) bool {
	for _, tables := range l.tables[level+1:] {
		rest := from(tables, key)
		if len(rest) > 0 && bytes.Compare(key, rest[0].firstKey()) >= 0 && passesFilter(rest[:1], key) {
			return true
		}
	}
	return false
}

// from returns the tables of a level after 0 that do not end before key.
func from(level []*tableFile, key []byte) []*tableFile {
	return level[sort.Search(len(level), func(i int) bool { return bytes.Compare(level[i].lastKey(), key) >= 0 }):]
}

// scanTables is how many tables of a level a scan holds at once.
const scanTables = 16

// leading returns the part of a range that a scan reads first: up to scanTables tables of each level. It reports whether more is left.
func (l *levels) leading(r engine.KeyRange, reverse bool) (part engine.KeyRange, more bool) {
	for _, level := range l.tables[1:] {
		if len(level) <= scanTables {
			continue
		}
		switch tables := overlapping(level, r.Start, r.End); {
		case len(tables) <= scanTables:
		case reverse:
			r.Start, more = tables[len(tables)-scanTables].firstKey(), true
		default:
			r.End, more = tables[scanTables].firstKey(), true
		}
	}
	return r, more
}

// overlapping returns the tables of a level after 0 that overlap [start, end).
func overlapping(level []*tableFile, start, end []byte) []*tableFile {
	level = from(level, start)
	return level[:sort.Search(len(level), func(i int) bool { return !level[i].overlaps(start, end) })]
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
		tables[i] = overlapping(l.tables[i], start, end)
	}
	part := &levels{tables: tables}
	part.users.Store(1)
	part.ends = part.all()
	for _, t := range part.ends {
		t.users.Add(1)
	}
	return part
}

// iterator returns all versions in the tables. It must be closed before the levels are released.
func (l *levels) iterator(reverse bool, err *error) *iterator {
	return mergeRuns(l.runs(), reverse, false, err)
}

func (l *levels) runs() [][]*tableFile {
	runs := slices.Collect(slices.Chunk(l.tables[0], 1))
	for _, level := range l.tables[1:] {
		if len(level) > 0 {
			runs = append(runs, level)
		}
	}
	return runs
}
