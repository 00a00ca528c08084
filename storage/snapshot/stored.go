package snapshot

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// storedRecords passes over the records that a partition had before an installation. It reads stepBytes at a time. The installation writes
// only keys that it has passed, so it never reads one of those.
type storedRecords struct {
	read      []kv
	from, end []byte // of the records that are not read yet; from is nil if there are none
}

func newStoredRecords(id ring.PartitionID) storedRecords {
	start, end := layout.StateRange(id)
	return storedRecords{from: start, end: end}
}

// first returns the first record that was not skipped. Its key is nil if there is none.
func (s *storedRecords) first(r engine.Reader) (kv, error) {
	if len(s.read) == 0 && s.from != nil {
		if err := s.readMore(r); err != nil {
			return kv{}, err
		}
	}
	if len(s.read) == 0 {
		return kv{}, nil
	}
	return s.read[0], nil
}

func (s *storedRecords) skip() { s.read = s.read[1:] }

func (s *storedRecords) readMore(r engine.Reader) error {
	size := 0
	err := r.Scan(s.from, s.end, false, func(key, value []byte) (bool, error) {
		s.read = append(s.read, kv{slices.Clone(key), slices.Clone(value)})
		size += len(key) + len(value) + engine.WriteOverhead
		return size < stepBytes, nil
	})
	s.from = nil
	if size >= stepBytes {
		s.from = append(slices.Clone(s.read[len(s.read)-1].key), 0)
	}
	return err
}
