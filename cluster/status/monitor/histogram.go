package monitor

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// A histogram has four buckets for each doubling of the duration, from 16 µs to 2 minutes. So a percentile is off by an eighth at most.
const (
	unitBits = 14 // the first bucket ends at 2^14 ns
	buckets  = 92
)

// Histogram counts durations. It is safe for concurrent use.
type Histogram struct{ counts [buckets]atomic.Uint32 }

// Observe counts one duration.
func (h *Histogram) Observe(d time.Duration) { h.counts[bucketOf(d)].Add(1) }

// take returns what was counted since the last call.
func (h *Histogram) take() Counts {
	var c Counts
	for i := range h.counts {
		if h.counts[i].Load() != 0 {
			c = append(c, uint32(i), h.counts[i].Swap(0))
		}
	}
	return c
}

func bucketOf(d time.Duration) int {
	units := uint64(max(d, 0)) >> unitBits
	if units < 4 {
		return int(units)
	}
	power := bits.Len64(units) - 1
	return min((power-1)*4+int(units>>(power-2)&3), buckets-1)
}

// lowerBound is the shortest duration in a bucket.
func lowerBound(i int) time.Duration {
	if i < 4 {
		return time.Duration(i) << unitBits
	}
	power := i/4 + 1
	return time.Duration(4+i%4) << (power - 2 + unitBits)
}

// Counts are the durations that a Histogram counted in some time: pairs of a bucket and a count, in order of the buckets.
type Counts []uint32

// Total is the number of durations.
func (c Counts) Total() uint64 {
	total := uint64(0)
	for i := 1; i < len(c); i += 2 {
		total += uint64(c[i])
	}
	return total
}

// Sum adds up histograms, of several nodes or several steps.
func Sum(all ...Counts) Counts {
	var sum [buckets]uint32
	for _, c := range all {
		for i := 0; i+1 < len(c); i += 2 {
			if c[i] < buckets {
				sum[c[i]] += c[i+1]
			}
		}
	}
	var out Counts
	for i, n := range sum {
		if n > 0 {
			out = append(out, uint32(i), n)
		}
	}
	return out
}

// Percentile returns the duration that a share of all durations, 0 to 1, does not exceed. ok is false if there is none.
func (c Counts) Percentile(share float64) (d time.Duration, ok bool) {
	rank := share * float64(c.Total())
	for i := 0; i+1 < len(c); i += 2 {
		count := float64(c[i+1])
		if rank > count && i+3 < len(c) {
			rank -= count
			continue
		}
		low, high := lowerBound(int(c[i])), lowerBound(int(c[i])+1)
		return low + time.Duration(min(rank/count, 1)*float64(high-low)), true
	}
	return 0, false
}
