package badgerdb

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/dgraph-io/badger/v4/y"
)

// fences are a sparse index of a table, with one key for each page of block records. A binary search over all blocks would read a page in
// most of its steps. Between two fences it reads one page.
//
// A fence has only eight bytes of a key, so its size does not depend on the keys. Where keys differ only after those, a search covers
// several pages.
type fences struct {
	prefix []byte   // of the first keys of all blocks
	keys   []uint64 // ascending: the abbreviated first key of each of blocks
	blocks []int32
}

// readFences returns the fences of an index, or none if it is malformed. The first read of the malformed part reports that.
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
			f.keys = append(f.keys, f.abbreviate(y.ParseKey(r.firstKey(block))))
			f.blocks = append(f.blocks, int32(block))
		}
	}
	if r.err != nil {
		return fences{}
	}
	f.keys, f.blocks = slices.Clone(f.keys), slices.Clone(f.blocks) // without spare capacity
	return f
}

// abbreviate returns the eight bytes of a key after the prefix, padded with zeros. A smaller result means a smaller key.
func (f *fences) abbreviate(key []byte) uint64 {
	var short [8]byte
	copy(short[:], key[min(len(f.prefix), len(key)):])
	return binary.BigEndian.Uint64(short[:])
}

// around returns the range [first, end) of blocks to search for any version of a key. blocks is the table's number of blocks.
func (f *fences) around(key []byte, blocks int) (first, end int) {
	if end = blocks; !bytes.HasPrefix(key, f.prefix) {
		return first, end
	}
	short := f.abbreviate(key)
	if i := sort.Search(len(f.keys), func(i int) bool { return f.keys[i] >= short }); i > 0 {
		first = int(f.blocks[i-1])
	}
	if i := sort.Search(len(f.keys), func(i int) bool { return f.keys[i] > short }); i < len(f.keys) {
		end = int(f.blocks[i])
	}
	return first, end
}
