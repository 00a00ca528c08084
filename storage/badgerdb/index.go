package badgerdb

import (
	"cmp"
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
	rootKeys       = 3
	rootPlainBytes = 4 // of the blocks
	rootStaleBytes = 6

	recordFirstKey = 0
	recordOffset   = 1
	recordLength   = 2
)

// indexPageBytes is the size of the parts of an index that are read, verified and cached separately. They begin at multiples of it in the
// file. The file has only one checksum for the whole index, and copies of all indexes would take 2 % of the data's size in memory.
const indexPageBytes = 4 << 10

// index is what stays in memory of a table's index. Positions count from its start.
type index struct {
	at, size int      // in the file; the blocks end where it starts
	sums     []uint32 // CRC-32C of each page; nil for a private copy
	whole    []byte   // of a private copy
	fences   fences   // none for a private copy
	layout   window   // of all records but the first; this copy saves each search a page

	blocks       int  // their number
	oneEntryEach bool // no block has a second entry
	blockList    int  // position of the references to their records
	filter       int  // position of the Bloom filter
	filterBits   uint32
	filterProbes int // 0 if there is no filter
}

// page returns the place of a page in the index.
func (x *index) page(number int) (at, end int) {
	at = number*indexPageBytes - x.at%indexPageBytes
	return max(at, 0), min(at+indexPageBytes, x.size)
}

func (x *index) pageOf(at int) int { return (x.at%indexPageBytes + at) / indexPageBytes }

// readIndex reads and verifies the whole index. It returns a table that has only that, and the summary without the last key.
func (t *tableFile) readIndex(background bool) (*tableFile, error) {
	fileSize := int(t.fileBytes)
	tail := make([]byte, min(fileSize, 2*lengthBytes+maxChecksumBytes))
	if err := t.read(tail, fileSize-len(tail), background); err != nil {
		return nil, err
	}
	at, size, sum, ok := locateIndex(tail, fileSize)
	if !ok {
		return nil, corrupt(t.path, 0, "the lengths at the end of the file are impossible")
	}
	whole := make([]byte, size)
	if err := t.read(whole, at, background); err != nil {
		return nil, err
	}
	if !hasChecksum(whole, sum) {
		return nil, corrupt(t.path, int64(at), "checksum of the index")
	}
	found := &tableFile{path: t.path, summary: summary{fileBytes: t.fileBytes}, index: index{at: at, size: size, whole: whole}}
	found.indexed.Store(true)
	return found, found.loadRoot()
}

// loadIndex sets the index, and the summary without the last key. No other goroutine may use the table.
func (t *tableFile) loadIndex() error {
	found, err := t.readIndex(false)
	if err == nil {
		found.compressed = found.compressed || t.compressed
		t.summary = found.summary
		t.setIndex(found)
	}
	return err
}

// needIndex loads the index of a table with a complete summary, when the first read needs it.
func (t *tableFile) needIndex(background bool) error {
	if t.indexed.Load() {
		return nil
	}
	t.indexing.Lock()
	defer t.indexing.Unlock()
	if t.indexed.Load() {
		return nil
	}
	found, err := t.readIndex(background)
	if err == nil {
		err = t.expect(&found.summary)
	}
	if err == nil {
		t.setIndex(found)
	}
	return err
}

// setIndex takes the whole, verified index of found. A private copy keeps its bytes; other tables keep checksums, fences and a layout.
func (t *tableFile) setIndex(found *tableFile) {
	x := found.index
	if t.store != nil {
		r := indexReader{table: found}
		x.layout, x.fences = r.lastLayout(), readFences(&r)
		x.sums = make([]uint32, x.pageOf(x.size-1)+1)
		for n := range x.sums {
			at, end := x.page(n)
			x.sums[n] = codec.Checksum(x.whole[at:end])
		}
		x.whole = nil
	}
	t.index = x
	t.indexed.Store(true)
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
	t.keys, t.staleBytes = r.number(root, rootKeys), r.number(root, rootStaleBytes)
	x.oneEntryEach = t.keys == x.blocks
	plain := cmp.Or(r.number(root, rootPlainBytes), x.at)
	t.compressed, t.plainBytes = plain != x.at, t.fileBytes+int64(plain-x.at)
	if x.blocks <= 0 {
		r.impossible()
	}
	t.smallest = slices.Clone(r.firstKey(0))
	return r.err
}

// indexReader reads the index of a table through verified copies of its pages. After an error its methods return arbitrary results, so
// the caller must check err before it uses one.
type indexReader struct {
	table      *tableFile
	background bool
	err        error
	// A search alternates between these parts of the index.
	list, layouts, records window
}

// window is a verified part of the index, which must not be changed.
type window struct {
	at   int
	data []byte
}

// reset starts to read another table, whose index is loaded unless err is set afterwards.
func (r *indexReader) reset(t *tableFile, background bool) {
	*r = indexReader{table: t, background: background, err: t.needIndex(background)}
	if r.err == nil {
		r.layouts = t.index.layout
	}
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
	if r.err == nil && (at < 0 || n <= 0 || n > x.size-at) {
		r.impossible()
	}
	switch {
	case r.err != nil:
		return false
	case x.whole != nil:
		*w = window{data: x.whole}
		return true
	}
	first := x.pageOf(at)
	w.at, _ = x.page(first)
	if w.data = r.page(first); r.err == nil && at+n > w.at+len(w.data) {
		w.at, w.data = at, slices.Clone(w.data[at-w.at:])
		for next := first + 1; len(w.data) < n && r.err == nil; next++ {
			page := r.page(next)
			w.data = append(w.data, page[:min(len(page), n-len(w.data))]...)
		}
	}
	return r.err == nil
}

// page returns a page from the cache or the file, or nil after an error.
func (r *indexReader) page(number int) []byte {
	t := r.table
	if data := t.store.pages.get(t.id, number); data != nil {
		return data
	}
	at, end := t.index.page(number)
	data := make([]byte, end-at)
	if r.err = t.read(data, t.index.at+at, r.background); r.err != nil {
		return nil
	}
	if codec.Checksum(data) != t.index.sums[number] {
		r.err = corrupt(t.path, int64(t.index.at+at), "checksum of a part of the index")
		return nil
	}
	t.store.pages.add(&indexPage{table: t.id, number: number, data: data})
	return data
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

// lastLayout returns a copy of the layout of the last block's record, or nothing after an error.
func (r *indexReader) lastLayout() window {
	record := r.record(r.table.index.blocks - 1)
	at := record - r.int32(&r.records, record)
	data := r.bytes(&r.layouts, at, int(binary.LittleEndian.Uint16(r.bytes(&r.layouts, at, 2))))
	if r.err != nil {
		return window{}
	}
	return window{at, slices.Clone(data)}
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
	x := &r.table.index
	first, end := x.fences.around(y.ParseKey(versioned), x.blocks)
	return first + sort.Search(end-first-1, func(i int) bool { return y.CompareKeys(r.firstKey(first+i+1), versioned) > 0 })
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
