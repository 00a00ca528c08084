package totaling

import (
	"context"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// sliceTime is how long a total computes between two rests.
	sliceTime = time.Millisecond
	// maxSliceTime is the most that one slice counts for. A longer one has waited for a core or for the disk.
	maxSliceTime = 10 * time.Millisecond
	// restFactor is how much longer totals rest than they compute. If three nodes share two cores, writers keep about 75 % of their rate
	// beside continuous totals of all their records. In a prototype that rested twice as long as it computed, they kept 62 %.
	restFactor = 5
)

// pacer limits the CPU time of all totals of a node while that has other requests. It is safe for concurrent use.
type pacer struct {
	idle func() bool

	mu sync.Mutex // guards paidAt
	// paidAt is when the totals will have rested for all their work so far.
	paidAt time.Time
}

// rest waits after a slice of work that began at some time, unless the node is idle. It ends early with ctx.
func (p *pacer) rest(ctx context.Context, began time.Time) {
	if !p.idle() {
		routine.Sleep(ctx, time.Until(p.charge(began)))
	}
}

// charge counts a slice that ends now, and returns when the next one may begin.
func (p *pacer) charge(began time.Time) time.Time {
	worked := min(time.Since(began), maxSliceTime)
	p.mu.Lock()
	defer p.mu.Unlock()
	if start := time.Now().Add(-worked); p.paidAt.Before(start) { // an earlier rest saves nothing up
		p.paidAt = start
	}
	p.paidAt = p.paidAt.Add((1 + restFactor) * worked)
	return p.paidAt
}
