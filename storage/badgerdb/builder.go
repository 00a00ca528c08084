package badgerdb

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

const (
	// blockBytes is the size of the blocks of a table. A read searches one, so it touches at most two pages.
	blockBytes = 4 << 10
	// blockTrailerBytes is more than a block with a single entry needs beside key and value.
	blockTrailerBytes = 64
	// builderBytes is half of the memory with which a builder starts.
	builderBytes = 4 << 20
	// Badger's Bloom filters err more often than it is asked for.
	sevenBitFilter    = 0.01   // errs for 3.6 % of the absent keys
	tenBitFilter      = 0.001  // 0.8 %
	fourteenBitFilter = 0.0001 // 0.12 %
)

// builder builds one table in memory.
type builder struct {
	tree     *tree
	table    *table.Builder
	bytes    int64 // of the keys and values
	compress bool  // if that saves space
	prefixes prefixCollector
}

func (t *tree) newBuilder() *builder {
	options := table.Options{TableSize: builderBytes, BlockSize: blockBytes, BloomFalsePositive: sevenBitFilter, AllocPool: t.builders}
	return &builder{tree: t, table: table.NewTableBuilder(options)}
}

// sizeFilter chooses the Bloom filter for a level. The nearer that is to 0, the more keys of other tables a block spans. If the block is damaged,
// each error of the filter loses one of them.
func (b *builder) sizeFilter(level int) {
	switch {
	case level == 0:
		b.table.Opts().BloomFalsePositive = fourteenBitFilter
	case level < lastLevel:
		b.table.Opts().BloomFalsePositive = tenBitFilter
	}
}

// add copies an entry, which must come after all earlier ones.
func (b *builder) add(versioned []byte, value y.ValueStruct) {
	b.makeRoom(versioned, value)
	b.table.Add(versioned, value, 0)
}

// addStale is add for a deletion or an overwritten version. The table's index counts the bytes of such entries.
func (b *builder) addStale(versioned []byte, value y.ValueStruct) {
	b.makeRoom(versioned, value)
	b.table.AddStaleKey(versioned, value, 0)
}

func (b *builder) makeRoom(versioned []byte, value y.ValueStruct) {
	size := len(versioned) + len(value.Value)
	// An entry that exceeds its block would make the builder allocate the block three times.
	b.table.Opts().BlockSize = max(blockBytes, size+blockTrailerBytes)
	b.bytes += int64(size)
	b.prefixes.add(y.ParseKey(versioned))
}

// write writes the table to a new file, syncs and opens it. The builder must not be empty.
func (b *builder) write() (*tableFile, error) {
	id := b.tree.lastID.Add(1)
	path := tablePath(b.tree.dir, id)
	buf := b.tree.buffer()
	defer b.tree.buffers.Put(buf)
	built := b.table.Done()
	*buf = slices.Grow((*buf)[:0], built.Size)[:built.Size]
	built.Copy(*buf)
	if b.compress {
		smaller, ok := b.tree.buffer(), false
		defer b.tree.buffers.Put(smaller)
		if *smaller, ok = compressTable((*smaller)[:0], *buf); ok {
			buf = smaller
		}
	}
	// Badger would write through a mapping. That takes a page fault for every 4 KiB, and kills the process if the disk is full.
	if err := writeFile(b.tree.fs, path, *buf); err != nil {
		return nil, errors.Join(fmt.Errorf("write table: %w", err), b.tree.removeTable(path)) // writeFile may have failed to remove it
	}
	t, err := b.tree.writtenTable(id, *buf)
	if err != nil {
		return nil, errors.Join(err, b.tree.removeTable(path))
	}
	t.prefixes = b.prefixes.result()
	return t, nil
}

func (b *builder) close() { b.table.Close() }

// buffer returns memory for the contents of a file. The caller must put it back into t.buffers.
func (t *tree) buffer() *[]byte {
	if buf, ok := t.buffers.Get().(*[]byte); ok {
		return buf
	}
	return new([]byte)
}
