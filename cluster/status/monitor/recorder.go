package monitor

import (
	"sync"
	"sync/atomic"
	"time"
)

// This file keeps the figures of one node for the last hour in memory: one Sample for each step of 10 s. It has no goroutine;
// the Monitor takes the samples.
//
// Steps end at whole multiples of 10 s of the wall clock, so that the figures of several nodes can be added up. A node whose clock is
// wrong lacks figures, and nothing else depends on it.

// HistoryStep is the time that one Sample covers.
const HistoryStep = 10 * time.Second

// HistorySteps is how many samples are kept: an hour's.
const HistorySteps = 360

// Sample is what happened on a node in one step. It travels between nodes as JSON.
type Sample struct {
	Requests uint32 `json:"r,omitempty"` // of clients, for keys, transactions and locks
	Errors   uint32 `json:"e,omitempty"` // requests answered with a status of 500 or more
	Refused  uint32 `json:"w,omitempty"` // writes among Errors that were not executed
	Denied   uint32 `json:"-"`           // requests of any kind that got 401 or 403; only the node itself reads it
	Latency  Counts `json:"l,omitempty"` // of Requests, but for those that wait for a lock or send a stream
	Fsync    Counts `json:"f,omitempty"` // of the raft log
	DiskFree int64  `json:"d"`           // bytes, at the end
}

// Recorder counts, and keeps what it has counted. It is safe for concurrent use.
type Recorder struct {
	Fsync Histogram

	latency                           Histogram
	requests, errors, refused, denied atomic.Uint32

	mu   sync.Mutex // guards what follows
	ends [HistorySteps]time.Time
	ring [HistorySteps]Sample
	last int // the newest entry of ring
}

// Request is a client's request that was answered.
type Request struct {
	Took    time.Duration // 0: it is not to be counted among the latencies
	Failed  bool          // the answer's status was 500 or more
	Refused bool          // it was a write, and certainly had no effect
}

// Count counts a request.
func (r *Recorder) Count(q Request) {
	r.requests.Add(1)
	if q.Took > 0 {
		r.latency.Observe(q.Took)
	}
	if q.Failed {
		r.errors.Add(1)
	}
	if q.Refused {
		r.refused.Add(1)
	}
}

// CountDenied counts n requests that were refused for their token.
func (r *Recorder) CountDenied(n int) { r.denied.Add(uint32(n)) }

// EndStep stores what was counted since the last call as the step that ended last before now.
func (r *Recorder) EndStep(now time.Time, diskFree int64) {
	s := Sample{
		Requests: r.requests.Swap(0), Errors: r.errors.Swap(0), Refused: r.refused.Swap(0), Denied: r.denied.Swap(0),
		Latency: r.latency.take(), Fsync: r.Fsync.take(), DiskFree: diskFree,
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = (r.last + 1) % HistorySteps
	r.ring[r.last], r.ends[r.last] = s, now.Truncate(HistoryStep).Round(0)
}

// Until returns the samples of n steps up to the one that ended at end, the oldest first; nil for steps that were not recorded.
func (r *Recorder) Until(end time.Time, n int) []*Sample {
	out := make([]*Sample, n)
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.ring {
		if r.ends[i].IsZero() {
			continue
		}
		if back := int(end.Sub(r.ends[i]) / HistoryStep); !r.ends[i].After(end) && back < n {
			s := r.ring[i]
			out[n-1-back] = &s
		}
	}
	return out
}
