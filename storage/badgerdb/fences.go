package badgerdb

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/dgraph-io/badger/v4/y"
)

// fences divide the blocks of a table by the page of the index that has their records. A search over all blocks would read a page for each
// halving. Between two fences it reads one.
//
// A fence has only eight bytes of a key, so its size does not depend on the keys. Where keys differ only after those, a search covers
// several pages.
type fences struct {
	prefix []byte   // of the first keys of all blocks
	keys   []uint64 // ascending: the abbreviated first key of each of blocks
	blocks []int32
}

// readFences returns the fences of an index, or none if a length in it is impossible. The read that needs such a length reports it.
func readFences(r *indexReader) (f fences) {
	x := &r.table.index
	first, last := r.table.firstKey(), y.ParseKey(r.firstKey(x.blocks-1))
	shared := 0
	for shared < min(len(first), len(last)) && first[shared] == last[shared] {
		shared++
	}
	f.prefix = first[:shared]
	for block, page := 1, x.pageOf(r.record(0)); block < x.blocks && r.err == nil; block++ {
		if next := x.pageOf(r.record(block)); next != page {
			page = next
			f.keys, f.blocks = append(f.keys, f.abbreviate(y.ParseKey(r.firstKey(block)))), append(f.blocks, int32(block))
		}
	}
	if r.err != nil {
		return fences{}
	}
	f.keys, f.blocks = slices.Clone(f.keys), slices.Clone(f.blocks) // without spare capacity
	return f
}

// abbreviate returns the eight bytes of a key after the prefix, padded with zeros. If two results differ, the keys have the same order.
func (f *fences) abbreviate(key []byte) uint64 {
	var short [8]byte
	copy(short[:], key[min(len(f.prefix), len(key)):])
	return binary.BigEndian.Uint64(short[:])
}

// around returns the blocks [first, end), of so many, in which a search for any version of a key ends.
func (f *fences) around(key []byte, blocks int) (first, end int) {
	if !bytes.HasPrefix(key, f.prefix) {
		return 0, blocks
	}
	short := f.abbreviate(key)
	if i, _ := slices.BinarySearch(f.keys, short); i > 0 {
		first = int(f.blocks[i-1])
	}
	if i := sort.Search(len(f.keys), func(i int) bool { return f.keys[i] > short }); i < len(f.keys) {
		return first, int(f.blocks[i])
	}
	return first, blocks
}
