package admission

import (
	"testing"
	"time"
)

// A busy process uses as many cores as it estimates, if it gets them.
func TestEstimateOfCoresFollowsWhatTheProcessGets(t *testing.T) {
	var c Cores
	now, cpu := time.Now(), time.Duration(0)
	for _, step := range []struct{ gets, want float64 }{{0.5, leastCores}, {16, 16 * headroom}, {2, 2 * headroom}, {0, leastCores}} {
		for range 10 {
			cpu += time.Duration(min(c.estimate(now, cpu), step.gets) * float64(coresPeriod))
			now = now.Add(coresPeriod)
		}
		if got := c.estimate(now, cpu); got != step.want {
			t.Errorf("a process that gets %v cores estimates %v, want %v", step.gets, got, step.want)
		}
	}
}
