package badgerdb

import (
	"bytes"
	"encoding/binary"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/codec"
)

const (
	lengthBytes      = 4 // of the lengths, counts and offsets in a table
	entryHeaderBytes = 4
	checksumTag      = 0x10
	maxChecksumBytes = 1 + binary.MaxVarintLen32
)

// block is a verified block of a table, in private memory. Its format is
//
//	[entry]… [offset of each entry u32] [their number u32 BE] [checksum] [its length u32 BE]
//
// An entry is [bytes shared with the block's first key u16] [other bytes u16] [those bytes] [flags u8] [u8] [uvarint] [value].
// Badger writes the offsets and the u16 in the machine's byte order.
type block struct {
	entries []byte
	offsets []byte
}

// parseBlock returns false if b is not an intact block. The result aliases b.
func parseBlock(b []byte) (block, bool) {
	b, sum, ok := cutSized(b)
	if !ok || len(b) < lengthBytes || !hasChecksum(b, sum) {
		return block{}, false
	}
	return splitBlock(b)
}

// splitBlock is parseBlock for the part before the checksum, which has at least lengthBytes. It verifies nothing but the lengths.
func splitBlock(b []byte) (block, bool) {
	end := len(b) - lengthBytes
	count := binary.BigEndian.Uint32(b[end:])
	if count == 0 || int64(count) > int64(end/lengthBytes) {
		return block{}, false
	}
	start := end - int(count)*lengthBytes
	return block{entries: b[:start], offsets: b[start:end]}, true
}

// cutSized splits [before][last][length of last u32 BE].
func cutSized(b []byte) (before, last []byte, ok bool) {
	end := len(b) - lengthBytes
	if end < 0 || int64(binary.BigEndian.Uint32(b[end:])) > int64(end) {
		return nil, nil, false
	}
	start := end - int(binary.BigEndian.Uint32(b[end:]))
	return b[:start], b[start:end], true
}

// hasChecksum reports whether message is the checksum of b as Badger writes it: a protobuf message with the CRC-32C as field 2.
// Fields that are 0 are omitted, as field 1, the algorithm, always is.
func hasChecksum(b, message []byte) bool {
	var want [maxChecksumBytes]byte
	return bytes.Equal(message, appendChecksum(want[:0], codec.Checksum(b)))
}

func appendChecksum(dst []byte, sum uint32) []byte {
	if sum == 0 {
		return dst
	}
	return binary.AppendUvarint(append(dst, checksumTag), uint64(sum))
}

func (b *block) len() int { return len(b.offsets) / lengthBytes }

// entry appends the key of entry i to dst, and returns that and the entry's value. It returns false if a length is impossible.
func (b *block) entry(dst []byte, i int) (key []byte, value y.ValueStruct, ok bool) {
	start, end := int64(binary.NativeEndian.Uint32(b.offsets[i*lengthBytes:])), int64(len(b.entries))
	if i+1 < b.len() {
		end = int64(binary.NativeEndian.Uint32(b.offsets[(i+1)*lengthBytes:]))
	}
	if start+entryHeaderBytes > end || end > int64(len(b.entries)) {
		return dst, value, false
	}
	first, e := b.entries[entryHeaderBytes:], b.entries[start+entryHeaderBytes:end]
	shared, own := int(binary.NativeEndian.Uint16(b.entries[start:])), int(binary.NativeEndian.Uint16(b.entries[start+2:]))
	if shared > len(first) || own+2 > len(e) || shared+own <= timestampBytes {
		return dst, value, false
	}
	expiresAt, n := binary.Uvarint(e[own+2:]) // the engine sets neither that nor UserMeta
	if n <= 0 {
		return dst, value, false
	}
	value = y.ValueStruct{Meta: e[own], UserMeta: e[own+1], ExpiresAt: expiresAt, Value: e[own+2+n:]}
	return append(append(dst, first[:shared]...), e[:own]...), value, true
}

// startsWith reports whether the block's first entry has a key with a version. That tells it from a block of another table, which a disk
// can return in its place.
func (b *block) startsWith(versioned []byte) bool {
	return len(b.entries) >= entryHeaderBytes && bytes.HasPrefix(b.entries[entryHeaderBytes:], versioned)
}

// each calls fn for all entries in order. The key is valid during the call. It returns false if a length is impossible.
func (b *block) each(fn func(key []byte, value y.ValueStruct)) (ok bool) {
	var (
		key   []byte
		value y.ValueStruct
	)
	for i := range b.len() {
		if key, value, ok = b.entry(key[:0], i); !ok {
			return false
		}
		fn(key, value)
	}
	return true
}
