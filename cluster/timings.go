package cluster

import (
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/metric"
)

// timings are the durations that decide how fast a node is.
type timings struct {
	fsync histogram
	apply histogram

	cores admission.Cores
}

// capacity measures what the bound of admission follows.
func (n *Node) capacity() admission.Capacity {
	cores := n.cfg.Cores
	if cores == 0 {
		cores = n.timings.cores.Estimate()
	}
	return admission.Capacity{Cores: cores, Fsync: n.balancer.SlowestFsync(), RoundTrip: n.router.LongestRoundTrip()}
}

// observeFsync counts an fsync of the raft log for the metrics, the history, admission and the node's health.
func (n *Node) observeFsync(d time.Duration) {
	n.timings.fsync.observe(d)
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

func (h *histogram) snapshot() metric.Latency {
	l := metric.Latency{Sum: time.Duration(h.sum.Load())}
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
