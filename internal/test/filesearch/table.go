package filesearch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// These are the formats of Badger. The numbers of an entry and the offsets have the machine's byte order, and all others are big-endian.
//
//	table:   [block]… [index] [its length u32] [trailer]
//	block:   [entry]… [offset of each entry u32] [their number u32] [trailer], perhaps compressed with Snappy as a whole
//	entry:   [bytes shared with the block's first key u16] [number of other bytes u16] [those bytes] [value]
//	trailer: [0x10] [CRC-32C uvarint] [length of these two u32]
const (
	numberBytes      = 4
	entryHeaderBytes = 4
	checksumTag      = 0x10
)

// searchTable calls search with each decompressed block, and with each whole key.
func searchTable(table []byte, search func([]byte)) error {
	rest := table
	for len(rest) > 0 {
		body, size := nextBlock(rest)
		if size == 0 {
			break
		}
		if rest[0] != 0 {
			search(body)
		}
		if !searchKeys(body, search) {
			return fmt.Errorf("%w: the entries of the block at byte %d", ErrDamaged, len(table)-len(rest))
		}
		rest = rest[size:]
	}
	index, sum, complete := cutTrailer(rest)
	if !complete {
		return nil
	}
	index, length, ok := cutNumber(index)
	if !ok || length != len(index) || checksum(index) != sum {
		return fmt.Errorf("%w: byte %d begins neither a block nor the index", ErrDamaged, len(table)-len(rest))
	}
	return nil
}

// nextBlock returns the intact block at the start of b without its trailer, and its size in b. The size is 0 if there is none.
func nextBlock(b []byte) (body []byte, size int) {
	// The first entry of a block shares no bytes, whereas Snappy begins with a length that is not 0.
	if b[0] != 0 {
		plain, size := decodeSnappy(b)
		if body, sum, ok := cutTrailer(plain); ok && checksum(body) == sum {
			return body, size
		}
		return nil, 0
	}
	for at := 0; ; at++ {
		zeros := bytes.Index(b[at:], []byte{0, 0, 0})
		at += zeros
		if zeros < 0 || at+numberBytes > len(b) {
			return nil, 0
		}
		if body, sum, ok := cutTrailer(b[:at+numberBytes]); ok && checksum(body) == sum {
			return body, at + numberBytes
		}
	}
}

// searchKeys calls search with each key of a block. It returns false if a length is impossible.
func searchKeys(body []byte, search func([]byte)) bool {
	body, count, ok := cutNumber(body)
	if !ok || count > len(body)/numberBytes {
		return false
	}
	entries, offsets := body[:len(body)-count*numberBytes], body[len(body)-count*numberBytes:]
	var first, key []byte
	for i := range count {
		at := int(binary.NativeEndian.Uint32(offsets[i*numberBytes:]))
		if at+entryHeaderBytes > len(entries) {
			return false
		}
		shared, own := int(binary.NativeEndian.Uint16(entries[at:])), int(binary.NativeEndian.Uint16(entries[at+2:]))
		suffix := entries[at+entryHeaderBytes:]
		if shared > len(first) || own > len(suffix) {
			return false
		}
		if i == 0 {
			first = suffix[:own]
		}
		key = append(append(key[:0], first[:shared]...), suffix[:own]...)
		search(key)
	}
	return true
}

// cutTrailer returns what precedes the trailer at the end of b, and the checksum in it.
func cutTrailer(b []byte) (before []byte, sum uint32, ok bool) {
	b, length, ok := cutNumber(b)
	if !ok || length < 2 || length > len(b) || b[len(b)-length] != checksumTag {
		return nil, 0, false
	}
	value, n := binary.Uvarint(b[len(b)-length+1:])
	return b[:len(b)-length], uint32(value), n == length-1
}

func cutNumber(b []byte) (before []byte, number int, ok bool) {
	end := len(b) - numberBytes
	if end < 0 {
		return nil, 0, false
	}
	return b[:end], int(binary.BigEndian.Uint32(b[end:])), true
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }
