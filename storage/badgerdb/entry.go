package badgerdb

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/engine"
)

// An entry of a table is one version of a key. Its key is [key][number of the commit, inverted, u64 BE], so that newer versions come
// first. Its value is [value][CRC-32C u32 BE], or empty with the flag metaDelete.
const (
	timestampBytes = 8
	metaDelete     = 1 << 0
)

// appendVersioned appends the key of an entry to dst.
func appendVersioned(dst, key []byte, commit uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, key...), ^commit)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// valueChecksum returns the checksum that is stored after every value. It covers the length of the key as u16 BE, key and value.
func valueChecksum(key, value []byte) uint32 {
	sum := ^uint32(0)
	for _, b := range [...]byte{byte(len(key) >> 8), byte(len(key))} { // package crc32 would move these bytes to the heap
		sum = castagnoli[byte(sum)^b] ^ sum>>8
	}
	sum = codec.UpdateChecksum(^sum, key)
	return codec.UpdateChecksum(sum, value)
}

// appendWithChecksum appends value and its checksum to dst.
func appendWithChecksum(dst, key, value []byte) []byte {
	return binary.BigEndian.AppendUint32(append(dst, value...), valueChecksum(key, value))
}

// namedKeyBytes is how much of a key an error shows: its partition and its bucket. The rest may contain the values of indexed fields.
const namedKeyBytes = 3

// verifyChecksum returns the value without its checksum. The result aliases stored.
func verifyChecksum(key, stored []byte) ([]byte, error) {
	n := len(stored) - codec.ChecksumBytes
	if n < 0 || valueChecksum(key, stored[:n]) != binary.BigEndian.Uint32(stored[n:]) {
		return nil, engine.Corruptf("checksum of the value of a key that begins with %x", key[:min(len(key), namedKeyBytes)])
	}
	return stored[:n:n], nil
}
