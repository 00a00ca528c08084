package keys

import (
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/ring"
)

// watchedGrace is how long a partition counts as watched after a wait for its changes would end. A feed asks again much sooner.
const watchedGrace = time.Second

// watchedTimes has for each partition until when a feed waits for this node's changes, on the executor's clock. It is empty until the
// first one does.
type watchedTimes struct {
	until atomic.Pointer[[]atomic.Int64]
}

// note notes that a feed waits for the partitions of q from now on.
func (w *watchedTimes) note(q *watch.Query, partitions int, now time.Duration) {
	if q.Wait == 0 || partitions == 0 {
		return
	}
	if w.until.Load() == nil {
		w.until.CompareAndSwap(nil, new(make([]atomic.Int64, partitions)))
	}
	until := *w.until.Load()
	for _, want := range q.Wants {
		if int(want.Partition) < len(until) {
			until[want.Partition].Store(int64(now + q.Wait + watchedGrace))
		}
	}
}

// WatchedUntil is for worker.Config.WatchedUntil.
func (s *WatchSource) WatchedUntil(p ring.PartitionID) time.Duration {
	until := s.watched.until.Load()
	if until == nil || int(p) >= len(*until) {
		return 0
	}
	return time.Duration((*until)[p].Load())
}
