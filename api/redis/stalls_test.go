package redis

import (
	"testing"
	"time"
)

func TestInputMayHaveWaitedThroughAStall(t *testing.T) {
	var s stalls
	start := time.Now()
	for _, step := range []struct {
		name      string
		now, want time.Duration
	}{
		{"the first tick", 0, 0},
		{"a tick in time", stallTick, stallTick},
		{"the end of a stall", 5 * time.Second, stallTick},
		{"a goroutine that wakes a little later", 5*time.Second + stallTick, stallTick},
		{"input after the stall", 5*time.Second + stallAftermath, 5*time.Second + stallAftermath},
	} {
		if got := s.earliestArrival(start.Add(step.now)).Sub(start); got != step.want {
			t.Errorf("%s: the earliest arrival is at %v, want %v", step.name, got, step.want)
		}
	}
}
