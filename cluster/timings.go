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

	// The shortest fsync since the last call of commitTime, 0 if there was none, and the last one that this call has found.
	shortestFsync, idleFsync atomic.Int64
}

// commitTime estimates how long a commit takes without queues: the shortest recent fsync, and a round trip to the farthest node.
func (n *Node) commitTime() time.Duration {
	if d := n.timings.shortestFsync.Swap(0); d > 0 {
		n.timings.idleFsync.Store(d)
	}
	return time.Duration(n.timings.idleFsync.Load()) + n.router.LongestRoundTrip()
}

// observeFsync counts an fsync of the raft log for the metrics, the history, admission and the node's health.
func (n *Node) observeFsync(d time.Duration) {
	n.timings.fsync.observe(d)
	if shortest := n.timings.shortestFsync.Load(); shortest == 0 || int64(d) < shortest {
		n.timings.shortestFsync.Store(max(int64(d), 1))
	}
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
