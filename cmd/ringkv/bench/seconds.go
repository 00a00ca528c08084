package bench

import (
	"fmt"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// SecondsResult describes the worst whole seconds of a measurement. A stall of one second is hardly visible in the
// percentiles of a minute.
type SecondsResult struct {
	FewestOps int64 `json:"fewest_operations"` // completed in one second
	WorstP99  int64 `json:"worst_p99_us"`      // of one second
	SlowP99   int   `json:"p99_over_50ms"`     // seconds with a p99 above 50 ms
	Seconds   int   `json:"seconds"`           // total number
}

// slowP99 is the p99 above which a second counts as slow.
const slowP99 = 50 * time.Millisecond

// secondsTracker evaluates each second of the measured time separately. An operation belongs to the second in which
// it ends.
type secondsTracker struct {
	mu      sync.Mutex // guards the fields below
	began   time.Time
	present int // index of the current second
	latency *hdrhistogram.Histogram
	result  SecondsResult
}

func newSecondsTracker(began time.Time) *secondsTracker {
	return &secondsTracker{began: began, latency: hdrhistogram.New(minLatencyUs, maxLatencyUs, 2)}
}

// record adds an operation that has ended at the given time.
func (s *secondsTracker) record(ended time.Time, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.moveTo(ended)
	_ = s.latency.RecordValue(min(max(took.Microseconds(), minLatencyUs), maxLatencyUs))
}

// moveTo completes the seconds before now. Operations that are recorded late count for the current second.
func (s *secondsTracker) moveTo(now time.Time) {
	for second := int(now.Sub(s.began) / time.Second); s.present < second; s.present++ {
		s.close()
	}
}

// close evaluates the current second.
func (s *secondsTracker) close() {
	r, ops, p99 := &s.result, s.latency.TotalCount(), s.latency.ValueAtQuantile(99)
	if r.Seconds == 0 || ops < r.FewestOps {
		r.FewestOps = ops
	}
	r.WorstP99 = max(r.WorstP99, p99)
	if ops == 0 || p99 > slowP99.Microseconds() {
		r.SlowP99++
	}
	r.Seconds++
	s.latency.Reset()
}

// end returns the result for all complete seconds until now, nil if there is none.
func (s *secondsTracker) end(now time.Time) *SecondsResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.moveTo(now)
	if s.result.Seconds == 0 {
		return nil
	}
	return new(s.result)
}

func (r *SecondsResult) String() string {
	return fmt.Sprintf("slowest second: %d operations; highest p99 of a second: %.1f ms; %d of %d seconds over %d ms",
		r.FewestOps, float64(r.WorstP99)/1000, r.SlowP99, r.Seconds, slowP99.Milliseconds())
}
