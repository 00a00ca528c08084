package badgerdb

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/codec"
)

// A table is [block]… [index] [its length u32 BE] [checksum] [its length u32 BE]. The index is a FlatBuffer. These are the numbers of the
// fields of its root, and of the record that it has for each block.
const (
	rootBlocks     = 0
	rootFilter     = 1
	rootMaxVersion = 2
	rootStaleBytes = 6

	recordFirstKey = 0
	recordOffset   = 1
	recordLength   = 2
)

// pieceBytes is the size of the parts of an index that are verified separately. The file has only one checksum for the whole index,
// which is too much to verify for each read, and copies of all indexes would take 2 % of the data's size in memory.
const pieceBytes = 128

// index is what stays in memory of a table's index. Positions count from its start.
type index struct {
	at, size int      // in the file; the blocks end where it starts
	sums     []uint32 // CRC-32C of each piece

	blocks       int // their number
	blockList    int // position of the references to their records
	filter       int // position of the Bloom filter
	filterBits   uint32
	filterProbes int // 0 if there is no filter
}

// loadIndex verifies the index of t.data and notes what reads need of it.
func (t *tableFile) loadIndex() error {
	tail := make([]byte, min(len(t.data), 2*lengthBytes+maxChecksumBytes))
	if err := t.read(tail, len(t.data)-len(tail)); err != nil {
		return err
	}
	at, size, sum, ok := locateIndex(tail, len(t.data))
	if !ok {
		return corrupt(t.path, 0, "the lengths at the end of the file are impossible")
	}
	whole := make([]byte, size)
	if err := t.read(whole, at); err != nil {
		return err
	}
	if !hasChecksum(whole, sum) {
		return corrupt(t.path, int64(at), "checksum of the index")
	}
	t.index = index{at: at, size: size, sums: make([]uint32, 0, (size+pieceBytes-1)/pieceBytes)}
	for piece := range slices.Chunk(whole, pieceBytes) {
		t.index.sums = append(t.index.sums, codec.Checksum(piece))
	}
	return t.loadRoot()
}

// locateIndex returns the place and the checksum of the index, from the last bytes of a file.
func locateIndex(tail []byte, fileSize int) (at, size int, sum []byte, ok bool) {
	before, sum, ok := cutSized(tail)
	if !ok || len(before) < lengthBytes {
		return 0, 0, nil, false
	}
	end, length := fileSize-2*lengthBytes-len(sum), binary.BigEndian.Uint32(before[len(before)-lengthBytes:])
	if length == 0 || int64(length) > int64(end) {
		return 0, 0, nil, false
	}
	return end - int(length), int(length), sum, true
}

func (t *tableFile) loadRoot() error {
	const maxProbes = 30 // Badger reserves higher numbers for other kinds of filters
	r, x := indexReader{table: t}, &t.index
	root := r.follow(&r.records, 0)
	x.blockList, x.blocks = r.vector(root, rootBlocks)
	if at, size := r.vector(root, rootFilter); size > 1 {
		if probes := int(r.bytes(&r.records, at+size-1, 1)[0]); probes <= maxProbes {
			x.filter, x.filterBits, x.filterProbes = at, uint32(size-1)*8, probes
		}
	}
	if at := r.field(root, rootMaxVersion); at > 0 {
		t.maxVersion = binary.LittleEndian.Uint64(r.bytes(&r.records, at, 8))
	}
	t.staleBytes = r.number(root, rootStaleBytes)
	if x.blocks == 0 {
		r.impossible()
	}
	t.smallest = slices.Clone(r.firstKey(0))
	return r.err
}

// indexReader reads the index of a table through private copies of its pieces, which it verifies. After an error its methods return
// arbitrary results, so the caller must check err before it uses one.
type indexReader struct {
	table *tableFile
	err   error
	// A search alternates between these parts of the index.
	list, layouts, records window
}

// window is a verified copy of some pieces.
type window struct {
	at   int
	data []byte
}

// reset starts to read another table.
func (r *indexReader) reset(t *tableFile) {
	r.table, r.err = t, nil
	r.list.data, r.layouts.data, r.records.data = r.list.data[:0], r.layouts.data[:0], r.records.data[:0]
}

func (r *indexReader) impossible() {
	if r.err == nil {
		r.err = corrupt(r.table.path, int64(r.table.index.at), "a length in the index is impossible")
	}
}

// bytes returns n bytes of the index, which are valid until w is used again. After an error it returns enough zeros for a number or a key.
func (r *indexReader) bytes(w *window, at, n int) []byte {
	if at >= w.at && n >= 0 && n <= len(w.data)-(at-w.at) || r.load(w, at, n) {
		return w.data[at-w.at:][:n]
	}
	return make([]byte, timestampBytes+1)
}

func (r *indexReader) load(w *window, at, n int) bool {
	x := &r.table.index
	if at < 0 || n < 0 || n > x.size-at {
		r.impossible()
	}
	if r.err != nil {
		return false
	}
	w.at = at / pieceBytes * pieceBytes
	size := min((at+n+pieceBytes-1)/pieceBytes*pieceBytes, x.size) - w.at
	w.data = slices.Grow(w.data[:0], size)[:size]
	r.err = r.table.read(w.data, x.at+w.at)
	for i := 0; i < size && r.err == nil; i += pieceBytes {
		if codec.Checksum(w.data[i:min(i+pieceBytes, size)]) != x.sums[(w.at+i)/pieceBytes] {
			r.err = corrupt(r.table.path, int64(x.at+w.at+i), "checksum of a part of the index")
		}
	}
	if r.err != nil {
		w.data = w.data[:0]
	}
	return r.err == nil
}

func (r *indexReader) int32(w *window, at int) int {
	return int(int32(binary.LittleEndian.Uint32(r.bytes(w, at, 4))))
}

// follow returns the position that the reference at a position points to.
func (r *indexReader) follow(w *window, at int) int { return at + r.int32(w, at) }

// field returns the position of a field of a record, or 0 if it is omitted. A record starts with the distance to its layout, which is
// [its size u16] [the record's size u16] [offset of each field u16]….
func (r *indexReader) field(record, number int) int {
	layout, slot := record-r.int32(&r.records, record), 4+2*number
	if slot >= int(binary.LittleEndian.Uint16(r.bytes(&r.layouts, layout, 2))) {
		return 0
	}
	if offset := binary.LittleEndian.Uint16(r.bytes(&r.layouts, layout+slot, 2)); offset > 0 {
		return record + int(offset)
	}
	return 0
}

// number returns a field of 32 bits.
func (r *indexReader) number(record, field int) int {
	if at := r.field(record, field); at > 0 {
		return r.int32(&r.records, at)
	}
	return 0
}

// vector returns the position of the first element of a field, and the number of elements.
func (r *indexReader) vector(record, field int) (at, count int) {
	if at = r.field(record, field); at == 0 {
		return 0, 0
	}
	at = r.follow(&r.records, at)
	return at + lengthBytes, r.int32(&r.records, at)
}

func (r *indexReader) record(block int) int {
	return r.follow(&r.list, r.table.index.blockList+block*lengthBytes)
}

// firstKey returns the first key of a block, with its version. It is valid until the next call of r.
func (r *indexReader) firstKey(block int) []byte {
	at, size := r.vector(r.record(block), recordFirstKey)
	if size <= timestampBytes {
		size = -1 // bytes refuses that
	}
	return r.bytes(&r.records, at, size)
}

// place returns where a block is in the file.
func (r *indexReader) place(block int) (at, size int) {
	record := r.record(block)
	at, size = r.number(record, recordOffset), r.number(record, recordLength)
	if at < 0 || size < 0 || size > r.table.index.at-at {
		r.impossible()
	}
	return at, size
}

// search returns the last block that does not start after a key with a version, or block 0.
func (r *indexReader) search(versioned []byte) int {
	return sort.Search(r.table.index.blocks-1, func(i int) bool { return y.CompareKeys(r.firstKey(i+1), versioned) > 0 })
}

// mayHave asks the Bloom filter for a key with this y.Hash.
func (r *indexReader) mayHave(hash uint32) bool {
	x := &r.table.index
	step := hash>>17 | hash<<15
	for range x.filterProbes {
		bit := hash % x.filterBits
		if r.bytes(&r.list, x.filter+int(bit/8), 1)[0]&(1<<(bit%8)) == 0 {
			return false
		}
		hash += step
	}
	return true
}
