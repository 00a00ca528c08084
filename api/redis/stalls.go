package redis

import (
	"context"
	"sync"
	"time"
)

const (
	// The node has stalled if its clock advances by more than minStall between two ticks.
	stallTick = 100 * time.Millisecond
	minStall  = 3 * stallTick
	// stallAftermath is how long the goroutines of connections may need to read what has arrived during a stall.
	stallAftermath = 2 * stallTick
)

// stalls notices when the node's process does not run, as after SIGSTOP or while its machine swaps. A read of a socket cannot tell: it
// returns equally late if the client was silent. It is safe for concurrent use.
type stalls struct {
	mu       sync.Mutex // guards the fields below
	ticked   time.Time  // zero before the first tick
	from, to time.Time  // the ticks around the latest stall
}

// follow ticks until ctx ends.
func (s *stalls) follow(ctx context.Context) {
	ticker := time.NewTicker(stallTick)
	defer ticker.Stop()
	for ctx.Err() == nil {
		s.tick(time.Now())
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

func (s *stalls) tick(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ticked.IsZero() && now.Sub(s.ticked) > minStall {
		s.from = s.ticked
		s.to = now
	}
	s.ticked = now
}

// earliestArrival returns since when input may have been waiting, if a goroutine that waited for it has got it now.
func (s *stalls) earliestArrival(now time.Time) time.Time {
	s.tick(now) // after a stall, the caller may run before follow
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.to) < stallAftermath {
		return s.from
	}
	return now
}
