package ring

import (
	"bytes"
	"fmt"
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// MaxPartitions is the largest number of partitions. Higher IDs are for raft groups without keys, such as the metadata group.
const MaxPartitions = 1 << 15

// MetaPartition is the reserved ID of the metadata group. It is not a partition of the ring.
const MetaPartition PartitionID = 0xFFFF

// Ring maps keys to partitions. It is immutable and safe for concurrent use.
type Ring struct {
	partitions int
	shift      uint // 64 - log2(partitions)
}

// New returns the ring of the given number of partitions, or ErrPartitions.
func New(partitions int) (*Ring, error) {
	if err := checkPartitions(partitions); err != nil {
		return nil, err
	}
	return &Ring{partitions: partitions, shift: shiftFor(partitions)}, nil
}

// Partitions returns the number of partitions, Q.
func (r *Ring) Partitions() int { return r.partitions }

// Partition returns the partition of a key: the top log2(Q) bits of xxh64 (seed 0) of the key's hash tag, or of the whole key if
// it has no tag. It does not allocate.
func (r *Ring) Partition(key []byte) PartitionID {
	return PartitionID(xxhash.Sum64(hashed(key)) >> r.shift)
}

// HasTag reports whether a key contains a complete hash tag. All keys that begin with such a key are in its partition.
func HasTag(key []byte) bool { return len(hashed(key)) < len(key) }

// WithPrefix returns a function that reports whether keys with a prefix can be in a partition, in a ring of so many partitions. If that is
// no valid number, such as 0 for an unknown one, they can be in any.
func WithPrefix(prefix []byte, partitions int) func(PartitionID) bool {
	r, err := New(partitions)
	if err != nil || !HasTag(prefix) {
		return func(PartitionID) bool { return true }
	}
	only := r.Partition(prefix)
	return func(p PartitionID) bool { return p == only }
}

// SameTag reports whether two keys have the same hash tag. Then they are in one partition of every ring.
func SameTag(a, b []byte) bool { return HasTag(a) && HasTag(b) && bytes.Equal(hashed(a), hashed(b)) }

// hashed returns the hash tag of a key, or the key if it has none. The tag is the text between the first '{' and the next '}', if
// it is not empty.
func hashed(key []byte) []byte {
	open := bytes.IndexByte(key, '{')
	if open < 0 {
		return key
	}
	tag := key[open+1:]
	if end := bytes.IndexByte(tag, '}'); end > 0 {
		return tag[:end]
	}
	return key
}

// shiftFor returns how far a hash is shifted right to get the partition. For one partition that is 64: in Go the result is then 0.
func shiftFor(partitions int) uint {
	return 64 - uint(bits.TrailingZeros(uint(partitions)))
}

func checkPartitions(q int) error {
	if q < 1 || q > MaxPartitions || q&(q-1) != 0 {
		return fmt.Errorf("%w: got %d", ErrPartitions, q)
	}
	return nil
}
