package badgerdb

import "sync/atomic"

// longStreak is the number of hits in a row after which gets skip the filter. At most one get in nine then reads a block in vain.
const longStreak = 8

// streak counts the gets in a row that have found their key on the last level. During a long streak they skip its Bloom filters. A filter
// helps only for absent keys, and each probe may read another page. Concurrent gets may overwrite each other's counts.
type streak struct{ found atomic.Int32 }

func (s *streak) long() bool { return s.found.Load() >= longStreak }

// observe stores only a changed count, so that processors do not contend for its cache line.
func (s *streak) observe(found bool) {
	switch n := s.found.Load(); {
	case found && n < longStreak:
		s.found.Store(n + 1)
	case !found && n > 0:
		s.found.Store(0)
	}
}
