package badgerdb

import (
	"bytes"
	"slices"
	"sort"

	"github.com/dgraph-io/badger/v4/y"
)

// iterator returns the versions in several runs in order, each once. It ends as soon as one run meets damage, since the others would go on
// with versions that the damaged block may hide. So the end of the iterator means nothing until the caller has checked the error.
type iterator struct {
	cursors []*cursor
	ordered []*cursor // those that have not ended, in the order of their versions
	err     *error
}

// mergeRuns returns an iterator without a position that stores its first error in err. It must be closed before the tables are released.
// In the background it leaves the page cache as it is.
func mergeRuns(runs [][]*tableFile, reverse, background bool, err *error) *iterator {
	it := &iterator{cursors: make([]*cursor, len(runs)), ordered: make([]*cursor, 0, len(runs)), err: err}
	for i, run := range runs {
		it.cursors[i] = newCursor(run, reverse, err)
		it.cursors[i].background = background
	}
	return it
}

func (it *iterator) Valid() bool          { return *it.err == nil && len(it.ordered) > 0 }
func (it *iterator) Key() []byte          { return it.ordered[0].key }
func (it *iterator) Value() y.ValueStruct { return it.ordered[0].value }

func (it *iterator) Close() {
	for _, c := range it.cursors {
		c.release()
	}
}

// Rewind is like cursor.Rewind.
func (it *iterator) Rewind() { it.start((*cursor).Rewind) }

// Seek is like cursor.Seek.
func (it *iterator) Seek(versioned []byte) { it.start(func(c *cursor) { c.Seek(versioned) }) }

func (it *iterator) start(position func(*cursor)) {
	it.ordered = it.ordered[:0]
	for _, c := range it.cursors {
		position(c)
		if c.valid {
			it.ordered = append(it.ordered, c)
		}
	}
	slices.SortStableFunc(it.ordered, compareCursors)
}

// Next moves to the next version. A merge that is between two steps has left some versions in two runs.
func (it *iterator) Next() {
	for len(it.ordered) > 1 && bytes.Equal(it.ordered[0].key, it.ordered[1].key) {
		it.advance(1)
	}
	it.advance(0)
}

// advance moves one of the ordered cursors to its next version, and to its place among the later ones. One run usually has many versions in
// a row, which take one comparison each.
func (it *iterator) advance(i int) {
	c, later := it.ordered[i], it.ordered[i+1:]
	c.Next()
	switch {
	case !c.valid:
		it.ordered = slices.Delete(it.ordered, i, i+1)
	case len(later) > 0 && compareCursors(later[0], c) < 0:
		passed := 1 + sort.Search(len(later)-1, func(n int) bool { return compareCursors(later[n+1], c) >= 0 })
		copy(it.ordered[i:], later[:passed])
		it.ordered[i+passed] = c
	}
}

// compareCursors compares the versions of two cursors in their direction.
func compareCursors(a, b *cursor) int {
	if a.reverse {
		a, b = b, a
	}
	return y.CompareKeys(a.key, b.key)
}
