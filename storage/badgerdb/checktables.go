package badgerdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4/fb"

	"github.com/ringkv/ringkv/internal/codec"
)

// checkTables checks the manifest and all tables in it. It returns the number of the last commit in the tables.
func checkTables(dir string) (uint64, error) {
	listed, err := readManifest(dir)
	if err != nil {
		return 0, err
	}
	var last uint64
	for _, id := range slices.Sorted(maps.Keys(listed)) {
		commit, err := checkTable(tablePath(dir, id))
		if err != nil {
			return 0, err
		}
		last = max(last, commit)
	}
	return last, nil
}

// checkTable checks every block of a table and returns the number of its last commit. A table consists of blocks and
// [index][length u32 BE][checksum][length u32 BE]. A block ends with [checksum][length u32 BE] as well. A checksum is a
// protobuf message with the CRC-32C of the bytes before it.
func checkTable(path string) (uint64, error) {
	f, err := os.Open(path)
	if err != nil {
		if errors.Is(err, os.ErrNotExist) {
			return 0, corrupt(path, 0, "the file is missing")
		}
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	t := tableReader{f: f, path: path, size: info.Size()}
	index, err := t.index()
	if err != nil {
		return 0, err
	}
	root := fb.GetRootAsTableIndex(index, 0)
	var block fb.BlockOffset
	for i := range root.OffsetsLength() {
		if !root.Offsets(&block, i) {
			return 0, corrupt(path, 0, "block %d is missing in the index", i)
		}
		if err := t.block(int64(block.Offset()), int64(block.Len())); err != nil {
			return 0, err
		}
	}
	return root.MaxVersion(), nil
}

// readAhead is how much a tableReader reads at once, so that it needs no system call for each block.
const readAhead = 256 << 10

type tableReader struct {
	f      *os.File
	path   string
	size   int64
	window []byte // a part of the file
	at     int64  // where that begins
}

// index reads the table's index and verifies its checksum.
func (t *tableReader) index() ([]byte, error) {
	sum, end, err := t.trailer(t.size)
	if err != nil {
		return nil, err
	}
	size, err := t.length(end)
	if err != nil {
		return nil, err
	}
	start := end - 4 - size
	index, err := t.read(start, size)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(sum, checksumMessage(index)) {
		return nil, corrupt(t.path, start, "checksum of the index")
	}
	return bytes.Clone(index), nil
}

// block verifies the checksum of a block.
func (t *tableReader) block(offset, size int64) error {
	if _, err := t.read(offset, size); err != nil { // moves the window to its start
		return err
	}
	sum, end, err := t.trailer(offset + size)
	if err != nil {
		return err
	}
	if end < offset {
		return corrupt(t.path, offset, "length of a block's checksum")
	}
	data, err := t.read(offset, end-offset)
	if err != nil {
		return err
	}
	if !bytes.Equal(sum, checksumMessage(data)) {
		return corrupt(t.path, offset, "checksum of a block")
	}
	return nil
}

// trailer reads the checksum message and length that end at an offset. It returns the message and where it starts.
func (t *tableReader) trailer(end int64) (sum []byte, start int64, err error) {
	size, err := t.length(end)
	if err != nil {
		return nil, 0, err
	}
	start = end - 4 - size
	sum, err = t.read(start, size)
	return bytes.Clone(sum), start, err
}

func (t *tableReader) length(end int64) (int64, error) {
	b, err := t.read(end-4, 4)
	if err != nil {
		return 0, err
	}
	return int64(binary.BigEndian.Uint32(b)), nil
}

// read returns bytes of the table. They are valid until the next call.
func (t *tableReader) read(offset, size int64) ([]byte, error) {
	if offset < 0 || size < 0 || offset+size > t.size {
		return nil, corrupt(t.path, max(offset, 0), "a length exceeds the file")
	}
	if offset < t.at || offset+size > t.at+int64(len(t.window)) {
		n := int(min(max(size, readAhead), t.size-offset))
		t.window, t.at = slices.Grow(t.window[:0], n)[:n], offset
		if _, err := t.f.ReadAt(t.window, offset); errors.Is(err, io.EOF) {
			return nil, corrupt(t.path, offset, "the file is truncated")
		} else if err != nil {
			return nil, err
		}
	}
	return t.window[offset-t.at:][:size], nil
}

// checksumMessage returns the checksum of b as Badger writes it: a protobuf message with the sum as field 2. Field 1, the
// algorithm, is 0 and therefore omitted.
func checksumMessage(b []byte) []byte {
	sum := codec.Checksum(b)
	if sum == 0 {
		return nil
	}
	return binary.AppendUvarint([]byte{0x10}, uint64(sum))
}
