package badgerdb

import (
	"bytes"
	"math"
	"slices"
	"sort"

	"github.com/dgraph-io/badger/v4/y"
)

// tableEntry is an entry of a table. Its value points into the mapping.
type tableEntry struct {
	key   []byte // with the version
	value y.ValueStruct
}

// salvage replaces a damaged table of a level by one with the entries that can still be read. So the damage stays within its block: a merge
// would end at that block, or copy keys out of order. Damaged values keep their wrong checksums.
func (t *tree) salvage(damaged *tableFile, level int) error {
	b := t.newBuilder()
	defer b.close()
	for _, e := range longestAscending(readableEntries(damaged)) {
		if e.value.Meta&metaDelete != 0 {
			b.addStale(e.key, e.value)
		} else {
			b.add(e.key, e.value)
		}
	}
	replace := edit{remove: []*tableFile{damaged}, level: level}
	if b.bytes > 0 {
		written, err := b.write()
		if err != nil {
			return err
		}
		replace.add = []*tableFile{written}
	}
	return t.install(replace)
}

// readableEntries returns the entries of a damaged table. Some may be out of order or repeated.
func readableEntries(t *tableFile) []tableEntry {
	entries := readFrom(t, nil, nil)
	if len(entries) == int(t.KeyCount()) {
		return entries
	}
	var blocks []string // the first key of each
	ignorePanic(func() { blocks = t.KeySplits(math.MaxInt, nil) })
	starts := make(map[string]bool, len(blocks))
	for _, first := range blocks {
		starts[first] = true
	}
	for _, first := range blocks {
		entries = append(entries, readFrom(t, []byte(first), starts)...)
	}
	return entries
}

// readFrom reads from the key start, or from the beginning if that is nil, until reading fails or another key is in ends.
func readFrom(t *tableFile, start []byte, ends map[string]bool) (entries []tableEntry) {
	it := t.NewIterator(0) // not closed: after a panic that could end the process, and it holds only a counter
	ignorePanic(func() {
		if start == nil {
			it.Rewind()
		} else {
			it.Seek(start)
		}
		for ; it.Valid() && (!ends[string(it.Key())] || bytes.Equal(it.Key(), start)); it.Next() {
			if e, ok := plausible(t, tableEntry{bytes.Clone(it.Key()), it.Value()}); ok {
				entries = append(entries, e)
			}
		}
	})
	return entries
}

// plausible returns false for an entry whose key cannot be in t. An impossible version would hide all later writes of its key. Such an
// entry gets the table's newest version and an empty value, which reads report as damaged.
func plausible(t *tableFile, e tableEntry) (tableEntry, bool) {
	if len(e.key) <= timestampBytes {
		return e, false
	}
	key := y.ParseKey(e.key)
	if _, err := verifyChecksum(key, e.value.Value); err != nil && e.value.Meta&metaDelete == 0 && t.DoesNotHave(y.Hash(key)) {
		return e, false // the damage is in the key, which was never written
	}
	if commit := y.ParseTs(e.key); commit == 0 || commit > t.MaxVersion() {
		e = tableEntry{key: y.KeyWithTs(key, t.MaxVersion())}
	}
	return e, bytes.Compare(key, t.firstKey()) >= 0 && bytes.Compare(key, t.lastKey()) <= 0
}

// ignorePanic calls fn. Badger trusts the contents of a table, so reading a damaged one may panic.
func ignorePanic(fn func()) {
	defer func() { _ = recover() }()
	fn()
}

// longestAscending returns as many of the entries as possible, in their order, such that the keys ascend strictly.
func longestAscending(entries []tableEntry) (longest []tableEntry) {
	var lasts []int                     // lasts[n] is the entry with the lowest key that ends a sequence of n+1
	before := make([]int, len(entries)) // the entry before each one in its sequence, or -1
	for i, e := range entries {
		n := sort.Search(len(lasts), func(n int) bool { return y.CompareKeys(entries[lasts[n]].key, e.key) >= 0 })
		if before[i] = -1; n > 0 {
			before[i] = lasts[n-1]
		}
		if n == len(lasts) {
			lasts = append(lasts, i)
		}
		lasts[n] = i
	}
	if len(lasts) == 0 {
		return nil
	}
	for i := lasts[len(lasts)-1]; i >= 0; i = before[i] {
		longest = append(longest, entries[i])
	}
	slices.Reverse(longest)
	return longest
}
