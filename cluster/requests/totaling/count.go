package totaling

import (
	"math"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/engine"
)

// countKeys is scanKeys for a plan that only counts. It reads no value.
//
// A partition knows the number of all its keys. So if the range has most of them, it is cheaper to count the others. Hashing makes the
// partitions alike, so each one tries the side that was smaller in the one before it.
func (s *scan) countKeys() error {
	outsideFirst := len(s.Start) == 0 && s.End == nil
	for _, s.reading = range s.Partitions {
		all, _, err := s.records.Live(s.reading)
		if err != nil {
			return err
		}
		inside, err := s.countInside(all, outsideFirst)
		if err != nil {
			return err
		}
		outsideFirst = inside > all/2
		excepted, err := s.countExcepted()
		if err != nil {
			return err
		}
		s.table.Count(inside - excepted)
	}
	return s.countWrites()
}

// countInside returns how many of all keys of the present partition are in the range.
func (s *scan) countInside(all int64, outsideFirst bool) (int64, error) {
	if outsideFirst {
		var others []engine.KeyRange
		if len(s.Start) > 0 {
			others = append(others, engine.KeyRange{End: s.Start})
		}
		if s.End != nil {
			others = append(others, engine.KeyRange{Start: s.End})
		}
		if outside, err := s.count(all/2+1, others...); outside <= all/2 || err != nil {
			return all - outside, err
		}
	}
	return s.count(math.MaxInt64, engine.KeyRange{Start: s.Start, End: s.End})
}

func (s *scan) countExcepted() (int64, error) {
	ranges := make([]engine.KeyRange, len(s.Except))
	for i, prefix := range s.Except {
		ranges[i] = engine.KeyRange{Start: prefix, End: codec.PrefixEnd(prefix)}
	}
	return s.count(math.MaxInt64, ranges...)
}

// count counts the keys of the present partition in some ranges. It may stop once it has reached a limit.
func (s *scan) count(limit int64, ranges ...engine.KeyRange) (n int64, _ error) {
	each := func() (bool, error) {
		n++
		return n < limit, s.step(keyWork)
	}
	for _, r := range ranges {
		if err := s.records.Count(s.reading, r.Start, r.End, each); err != nil {
			return 0, err
		}
	}
	return n, s.step(len(ranges) * readWork)
}

// countWrites corrects the count for the keys that Writes create or delete.
func (s *scan) countWrites() error {
	for i := range s.Writes {
		w := &s.Writes[i]
		s.reading = w.Partition
		switch counted, err := s.records.Has(w.Partition, w.Key); {
		case err != nil:
			return err
		case s.excepted(w.Key):
		case counted && w.Deleted:
			s.table.Count(-1)
		case !counted && !w.Deleted:
			s.table.Count(1)
		}
	}
	return nil
}
