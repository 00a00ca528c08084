package badgerdb

import (
	"cmp"
	"errors"
	"slices"
	"sort"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// maxReadAhead limits what a cursor reads beyond the block that it needs. It reads ahead by half of what it has passed.
const maxReadAhead = 128 << 10

// cursor reads a run of tables, which are sorted and do not overlap. It copies each block and verifies the copy. If it meets damage, it
// marks the table, stores the error and ends.
type cursor struct {
	run        []*tableFile
	reverse    bool
	background bool // its reads leave the page cache as it is
	err        *error
	findErr    error // what err points to during find and passesFilter

	index    indexReader
	buffer   []byte // unverified bytes of the table of index
	bufferAt int    // their place in the file
	passed   int    // bytes of the blocks since the last seek
	plain    []byte // the block, if the table is compressed
	block    block

	inRun, inTable, inBlock int // the position: numbers of the table, the block and the entry
	valid                   bool
	key                     []byte
	value                   y.ValueStruct
}

// newCursor returns a cursor without a position. The caller must release it.
func newCursor(run []*tableFile, reverse bool, err *error) *cursor {
	var c *cursor
	if len(run) > 0 && run[0].store != nil {
		c, _ = run[0].store.cursors.Get().(*cursor)
	}
	if c == nil {
		c = new(cursor)
	}
	c.run, c.reverse, c.err = run, reverse, err
	return c
}

// release keeps the cursor's buffers for another one.
func (c *cursor) release() {
	if len(c.run) > 0 && c.run[0].store != nil {
		pool := &c.run[0].store.cursors
		*c = cursor{buffer: c.buffer[:0], plain: c.plain, key: c.key}
		pool.Put(c)
	}
}

func (c *cursor) Valid() bool { return c.valid }
func (c *cursor) Key() []byte { return c.key }

// Rewind moves to the first entry in the cursor's direction.
func (c *cursor) Rewind() {
	if c.reverse {
		c.enterTable(len(c.run) - 1)
	} else {
		c.enterTable(0)
	}
}

// Seek moves to the first entry, in the cursor's direction, that is not before a key with a version.
func (c *cursor) Seek(versioned []byte) {
	c.valid, c.passed = false, 0
	if len(c.run) == 0 {
		return
	}
	n := sort.Search(len(c.run)-1, func(i int) bool { return y.CompareKeys(c.run[i+1].smallest, versioned) > 0 })
	if !c.reverse && y.CompareKeys(c.run[n].biggest, versioned) < 0 {
		c.enterTable(n + 1)
		return
	}
	if !c.useTable(n) || !c.loadBlock(n, c.blockFor(versioned)) {
		return
	}
	intact := true
	after := sort.Search(c.block.len(), func(i int) bool {
		if intact = intact && c.loadEntry(i); !intact {
			return true
		}
		order := y.CompareKeys(c.key, versioned)
		return order > 0 || order == 0 && !c.reverse
	})
	if c.reverse {
		after--
	}
	if intact {
		c.moveTo(after)
	}
}

// blockFor returns the block in which Seek begins: the last one that does not start after versioned. If that block's only entry sorts
// before versioned, a forward seek begins in the next block. That is usual, since a get asks for a newer version than the table has.
func (c *cursor) blockFor(versioned []byte) int {
	x, block := &c.index.table.index, c.index.search(versioned)
	if !c.reverse && x.oneEntryEach && block+1 < x.blocks && y.CompareKeys(c.index.firstKey(block), versioned) < 0 {
		return block + 1
	}
	return block
}

func (c *cursor) Next() { c.moveTo(c.inBlock + c.step()) }

func (c *cursor) step() int {
	if c.reverse {
		return -1
	}
	return 1
}

// first returns the number of the first of n things in the cursor's direction.
func (c *cursor) first(n int) int {
	if c.reverse {
		return n - 1
	}
	return 0
}

// moveTo moves to an entry of the block, or to the next block if there is no such entry.
func (c *cursor) moveTo(entry int) {
	switch next := c.inTable + c.step(); {
	case entry >= 0 && entry < c.block.len():
		c.loadEntry(entry)
	case next >= 0 && next < c.run[c.inRun].index.blocks:
		c.enterBlock(c.inRun, next)
	default:
		c.enterTable(c.inRun + c.step())
	}
}

func (c *cursor) enterTable(n int) {
	if c.valid = false; n >= 0 && n < len(c.run) && c.useTable(n) {
		c.enterBlock(n, c.first(c.run[n].index.blocks))
	}
}

func (c *cursor) enterBlock(inRun, inTable int) {
	if c.loadBlock(inRun, inTable) {
		c.passed = min(c.passed+len(c.block.entries), 2*maxReadAhead)
		c.loadEntry(c.first(c.block.len()))
	}
}

// useTable moves to a table of the run, and loads its index.
func (c *cursor) useTable(n int) (ok bool) {
	if c.inRun = n; c.index.table != c.run[n] {
		c.index.reset(c.run[n], c.background)
		c.buffer = c.buffer[:0]
	}
	return c.index.err == nil || c.fail(c.index.err)
}

// fetch returns bytes of the table, which are valid until the next call.
func (c *cursor) fetch(at, size int) ([]byte, error) {
	if at >= c.bufferAt && at+size <= c.bufferAt+len(c.buffer) {
		return c.buffer[at-c.bufferAt:][:size], nil
	}
	t := c.run[c.inRun]
	start, end := at, min(at+size+c.passed/2, t.index.at)
	if c.reverse {
		start, end = max(at-c.passed/2, 0), at+size
	}
	c.bufferAt, c.buffer = start, slices.Grow(c.buffer[:0], end-start)[:end-start]
	if c.passed == 0 && t.store != nil && !c.background {
		defer t.store.files.cold.observe(t.store.files.cold.now())
	}
	err := t.read(c.buffer, start, c.background)
	if err == nil {
		return c.buffer[at-start:][:size], nil
	}
	if c.buffer = c.buffer[:0]; end-start == size {
		return nil, err
	}
	c.passed = 0 // the fault may be in a block that is not needed
	return c.fetch(at, size)
}

func (c *cursor) loadBlock(inRun, inTable int) (ok bool) {
	if !c.useTable(inRun) {
		return false
	}
	t := c.run[inRun]
	at, size := c.index.place(inTable)
	if c.index.err != nil {
		return c.fail(c.index.err)
	}
	c.inTable = inTable
	data, err := c.fetch(at, size)
	if err != nil {
		return c.fail(err)
	}
	if t.compressed {
		if c.plain, ok = decompress(c.plain, data); !ok {
			return c.fail(corrupt(t.path, int64(at), "a block cannot be decompressed"))
		}
		data = c.plain
	}
	if c.block, ok = parseBlock(data); !ok {
		return c.fail(corrupt(t.path, int64(at), "checksum of a block"))
	}
	if first := c.index.firstKey(inTable); c.index.err != nil || !c.block.startsWith(first) {
		return c.fail(cmp.Or(c.index.err, corrupt(t.path, int64(at), "a block is not the one that the index names")))
	}
	return true
}

func (c *cursor) loadEntry(n int) bool {
	c.inBlock = n
	if c.key, c.value, c.valid = c.block.entry(c.key[:0], n); !c.valid {
		return c.fail(corrupt(c.run[c.inRun].path, 0, "a length in block %d is impossible", c.inTable))
	}
	return true
}

// fail ends the cursor, and returns false.
func (c *cursor) fail(err error) bool {
	if errors.Is(err, engine.ErrCorrupt) {
		c.run[c.inRun].markDamaged()
	}
	if c.valid = false; *c.err == nil {
		*c.err = err
	}
	return false
}

// find moves a forward cursor to the newest version of a key up to the one in versioned, in another run of one table. hash is that of the
// key.
func (c *cursor) find(run []*tableFile, versioned []byte, hash uint32, skipFilter bool) (found bool, err error) {
	c.run, c.err, c.findErr, c.valid = run, &c.findErr, nil, false
	if !c.useTable(0) {
		return false, c.findErr
	}
	switch mayHave := skipFilter || c.index.mayHave(hash); {
	case c.index.err != nil:
		c.fail(c.index.err)
	case mayHave:
		c.Seek(versioned)
	}
	return c.valid && y.SameKey(c.key, versioned), c.findErr
}

// passesFilter reports whether the Bloom filter in a run of one table has a key, or cannot be read. It marks the table if that is damaged.
func passesFilter(run []*tableFile, key []byte) bool {
	c := newCursor(run, false, nil)
	defer c.release()
	c.err = &c.findErr
	if !c.useTable(0) {
		return true
	}
	mayHave := c.index.mayHave(y.Hash(key))
	if c.index.err != nil {
		c.fail(c.index.err)
		return true
	}
	return mayHave
}
