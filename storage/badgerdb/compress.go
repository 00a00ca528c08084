package badgerdb

import (
	"encoding/binary"
	"slices"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/klauspost/compress/s2"

	"github.com/ringkv/ringkv/internal/codec"
)

// In a compressed table each block, with its checksum, is a block of Snappy. The index is not compressed.
const (
	// compressFromBytes is the amount of data from which on merges compress. With less, processor time is worth more than disk space.
	compressFromBytes = 2 << 30
	// sampleEvery is the distance of the blocks that show whether a table is worth compressing.
	sampleEvery = 32
	// longestBlock is above the longest entry that Badger keeps in a table.
	longestBlock = 1<<20 + 64<<10
)

// compresses reports whether new tables of a level are compressed if that saves space. Compressing level 0 would delay commits.
func (t *tree) compresses(l *levels, level int) bool {
	var all int64
	for _, bytes := range l.plainBytes {
		all += bytes
	}
	return t.upgraded.Load() && level > 0 && all >= t.compressFrom
}

// compressTable returns the compressed form of a table in dst, which must be empty. It returns false if that would save less than an
// eighth of the blocks.
//
// Badger's builder could compress too. But it must be told before it has seen the data, and passes each block to another goroutine.
func compressTable(dst, plain []byte) ([]byte, bool) {
	at, size, _, _ := locateIndex(plain, len(plain))
	index := slices.Clone(plain[at:][:size])
	root := fb.GetRootAsTableIndex(index, 0)
	var record fb.BlockOffset
	appendBlock := func(dst []byte, n int) []byte {
		root.Offsets(&record, n)
		block := plain[record.Offset():][:record.Len()]
		dst = slices.Grow(dst, s2.MaxEncodedLen(len(block)))
		return dst[:len(dst)+len(s2.EncodeSnappy(dst[len(dst):cap(dst)], block))]
	}
	sampled := 0
	for n := 0; n < root.OffsetsLength(); n += sampleEvery {
		dst = appendBlock(dst, n)
		sampled += int(record.Len())
	}
	if len(dst) > sampled-sampled/8 {
		return dst[:0], false
	}
	dst = dst[:0]
	for n := range root.OffsetsLength() {
		start := len(dst)
		dst = appendBlock(dst, n)
		record.MutateOffset(uint32(start)) // the first block has no such field, and stays at 0
		record.MutateLen(uint32(len(dst) - start))
	}
	if len(dst) > at-at/8 {
		return dst[:0], false
	}
	root.MutateOnDiskSize(uint32(len(dst) + size))
	dst = binary.BigEndian.AppendUint32(append(dst, index...), uint32(size))
	sum := appendChecksum(nil, codec.Checksum(index))
	return binary.BigEndian.AppendUint32(append(dst, sum...), uint32(len(sum))), true
}

// decompress returns a block, in room if it fits. It returns false if b is no block of Snappy.
func decompress(room, b []byte) ([]byte, bool) {
	if n, err := s2.DecodedLen(b); err != nil || n > longestBlock {
		return room, false
	}
	plain, err := s2.Decode(room[:cap(room)], b)
	return plain, err == nil
}

// snappyLength returns the length of the block of Snappy at the start of b, or 0. It verifies nothing but the lengths.
func snappyLength(b []byte) int {
	left, at := binary.Uvarint(b)
	if at <= 0 || left > longestBlock {
		return 0
	}
	for left > 0 && at < len(b) {
		tag := b[at]
		length := uint64(tag>>2) + 1
		switch at++; tag & 3 {
		case 0: // a literal; a long one has its length in 1 to 4 more bytes
			if more := int(length) - 60; more > 0 {
				var n [4]byte
				at += copy(n[:more], b[at:])
				length = uint64(binary.LittleEndian.Uint32(n[:])) + 1
			}
			at += int(min(length, longestBlock))
		case 1: // copies, with offsets of 1, 2 or 4 bytes
			length, at = uint64(tag>>2&7)+4, at+1
		case 2:
			at += 2
		case 3:
			at += 4
		}
		left -= min(left, length)
	}
	if at > len(b) {
		return 0
	}
	return at
}
