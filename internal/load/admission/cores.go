package admission

import (
	"runtime"
	"sync"
	"time"
)

const (
	// coresPeriod is the least time over which Cores measures.
	coresPeriod = 250 * time.Millisecond
	// headroom lets a node that uses all of its estimate find out whether it gets more.
	headroom = 1.5
	// leastCores is the estimate of an idle node, and of one with a smaller quota. Such a node needs as many requests at once, because they
	// share its messages and fsyncs. With a quota of 0.15 cores and an estimate of as much, it commits under half as many transactions.
	leastCores = 2
)

// Cores estimates how many cores the process can use. GOMAXPROCS does not tell: a container without a CPU limit sees all cores of its
// host, and gets only what its neighbors leave. The zero value is ready, and safe for concurrent use.
type Cores struct {
	mu    sync.Mutex // guards the fields below
	since time.Time  // when this period began
	cpu   time.Duration
	used  float64 // cores, in the last period
}

// Estimate returns somewhat more cores than the process has used recently, and at most GOMAXPROCS.
func (c *Cores) Estimate() float64 {
	most := float64(runtime.GOMAXPROCS(0))
	cpu, ok := CPUTime()
	if !ok {
		return most
	}
	return min(c.estimate(time.Now(), cpu), most)
}

func (c *Cores) estimate(now time.Time, cpu time.Duration) float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if elapsed := now.Sub(c.since); elapsed >= coresPeriod {
		c.used = float64(cpu-c.cpu) / float64(elapsed)
		c.since = now
		c.cpu = cpu
	}
	return max(headroom*c.used, leastCores)
}
