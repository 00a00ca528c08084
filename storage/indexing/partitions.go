package indexing

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// partitionSet has one bit for each partition of the ring. Its last byte is never 0, so each set has one encoding. Its methods do not
// change it, because it may alias the engine's memory.
type partitionSet []byte

func (s partitionSet) has(p ring.PartitionID) bool {
	return int(p/8) < len(s) && s[p/8]&(1<<(p%8)) != 0
}

// with ignores the metadata partition, which is not indexed.
func (s partitionSet) with(partitions ...ring.PartitionID) partitionSet {
	s = slices.Clone(s)
	for _, p := range partitions {
		if p < ring.MaxPartitions {
			s = append(s, make([]byte, max(int(p/8)+1-len(s), 0))...)
			s[p/8] |= 1 << (p % 8)
		}
	}
	return s
}

func (s partitionSet) without(p ring.PartitionID) partitionSet {
	if !s.has(p) {
		return s
	}
	s = slices.Clone(s)
	s[p/8] &^= 1 << (p % 8)
	return bytes.TrimRight(s, "\x00")
}

// list returns the partitions in ascending order.
func (s partitionSet) list() (partitions []ring.PartitionID) {
	for i := range 8 * len(s) {
		if p := ring.PartitionID(i); s.has(p) {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

func (s partitionSet) union(other partitionSet) partitionSet {
	both := make(partitionSet, max(len(s), len(other)))
	copy(both, s)
	for i, bits := range other {
		both[i] |= bits
	}
	return both
}
