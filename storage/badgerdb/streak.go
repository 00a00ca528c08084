package badgerdb

import "sync/atomic"

// longStreak bounds what skipping a filter wastes: one block for so many gets that have saved pages of the filter.
const longStreak = 8

// streak counts the gets in a row that have found their key on the last level. During a long streak they skip its Bloom filters. A filter
// helps only for absent keys, and each probe may read another page. Concurrent gets may overwrite each other's counts.
type streak struct{ found atomic.Int32 }

func (s *streak) long() bool { return s.found.Load() >= longStreak }

// observe writes only if the count changes, so that processors can share it.
func (s *streak) observe(found bool) {
	switch n := s.found.Load(); {
	case found && n < longStreak:
		s.found.Store(n + 1)
	case !found && n > 0:
		s.found.Store(0)
	}
}
