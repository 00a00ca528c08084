package layout

import (
	"hash/maphash"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// This file checks the records that follow from other records: indexes and chunks.
//
// A get for each expected record would read a block of the disk for some bytes. Instead the expected records are summed up while their
// origins are scanned, and one scan of the bucket must give the same sum. The hashes have a random seed, so a check misses a difference
// with a probability of 2^-64, whatever the data is.

// DerivedRecords is the set of records that a bucket must have, each as its key and a number, such as a length. The zero value is empty.
type DerivedRecords struct {
	seed       maphash.Seed
	count, sum uint64
}

// Expect adds a record.
func (s *DerivedRecords) Expect(key []byte, length uint64) {
	s.needSeed()
	s.count++
	s.sum += maphash.Comparable(s.seed, [2]uint64{maphash.Bytes(s.seed, key), length})
}

func (s *DerivedRecords) needSeed() {
	if s.seed == (maphash.Seed{}) {
		s.seed = maphash.MakeSeed()
	}
}

// Empty returns an empty set that can be compared with s.
func (s *DerivedRecords) Empty() DerivedRecords {
	s.needSeed()
	return DerivedRecords{seed: s.seed}
}

// Equal reports whether s has the same records as a set from s.Empty.
func (s *DerivedRecords) Equal(other *DerivedRecords) bool { return *s == *other }

// ExpectChunks adds the records that SetChunks writes for a value of this length.
func (s *DerivedRecords) ExpectChunks(key func(chunk uint32) []byte, length uint64) {
	for chunk := range ChunkCount(length) {
		s.Expect(key(chunk), min(length-uint64(chunk)*engine.MaxValueBytes, engine.MaxValueBytes))
	}
}

// Check returns ErrCorrupt unless a bucket has exactly the expected keys, with values of the expected lengths.
func (s *DerivedRecords) Check(r engine.Reader, id ring.PartitionID, b Bucket) error {
	return s.CheckWith(r, id, b, func(_, value []byte) (uint64, error) { return uint64(len(value)), nil })
}

// CheckWith is Check for a bucket whose records name their lengths. lengthOf decodes one.
func (s *DerivedRecords) CheckWith(r engine.Reader, id ring.PartitionID, b Bucket, lengthOf func(key, value []byte) (uint64, error)) error {
	found := s.Empty()
	start, end := BucketRange(id, b)
	err := r.Scan(start, end, false, func(key, value []byte) (bool, error) {
		length, err := lengthOf(key, value)
		found.Expect(key, length)
		return true, err
	})
	switch {
	case err != nil:
		return err
	case found.count != s.count:
		return engine.Corruptf("%d keys in bucket %#x, other records account for %d", found.count, uint8(b), s.count)
	case !s.Equal(&found):
		return engine.Corruptf("a key or a length in bucket %#x contradicts the record that it belongs to", uint8(b))
	}
	return nil
}
