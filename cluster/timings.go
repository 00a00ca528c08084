package cluster

import (
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/metric"
)

// timings are the durations that decide how fast a node is.
type timings struct {
	fsync histogram
	apply histogram

	// shortFsync follows the shortest of the recent fsyncs: it falls at once, and rises by a quarter of the difference.
	shortFsync atomic.Int64
}

// commitTime estimates how long a commit takes: a short fsync, and a round trip to the farthest node.
func (n *Node) commitTime() time.Duration {
	return time.Duration(n.timings.shortFsync.Load()) + n.router.LongestRoundTrip()
}

// observeFsync counts an fsync of the raft log for the metrics, the history, admission and the node's health.
func (n *Node) observeFsync(d time.Duration) {
	n.timings.fsync.observe(d)
	short := n.timings.shortFsync.Load()
	n.timings.shortFsync.Store(min(int64(d), short+(int64(d)-short)/4))
	n.recorder.Fsync.Observe(d)
	if n.balancer != nil { // the log is opened first
		n.balancer.Fsync(d)
	}
}

// histogram counts durations in buckets that double from 62.5 µs.
type histogram struct {
	counts [histogramBuckets + 1]atomic.Uint64
	sum    atomic.Int64
}

const (
	histogramBuckets = 16
	firstBound       = 62500 * time.Nanosecond
)

func (h *histogram) observe(d time.Duration) {
	i, bound := 0, firstBound
	for i < histogramBuckets && d > bound {
		i, bound = i+1, 2*bound
	}
	h.counts[i].Add(1)
	h.sum.Add(int64(d))
}

// Latency is a histogram of durations since the start of the node.
type Latency = metric.Latency

func (h *histogram) snapshot() Latency {
	l := Latency{Sum: time.Duration(h.sum.Load())}
	bound := firstBound
	for i := range h.counts {
		l.Counts = append(l.Counts, h.counts[i].Load())
		if i < histogramBuckets {
			l.Bounds = append(l.Bounds, bound)
			bound *= 2
		}
	}
	return l
}
