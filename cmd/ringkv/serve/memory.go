package serve

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

// By default Go collects garbage when the heap has doubled. Most of a node's heap are memtables and values: some hundred MiB
// without pointers, which the collector does not have to scan. So a collection is cheap, and can run more often.
const (
	leastHeadroom   = 64 << 20 // bytes
	headroomPerCore = 32 << 20
	// minPercent limits how often a large heap is collected. A memory limit has no such bound: if the live heap comes close to
	// it, the collector runs all the time.
	minPercent    = 20
	maxPercent    = 100 // Go's default
	tuneInterval  = 200 * time.Millisecond
	liveHeapBytes = "/gc/heap/live:bytes" // the live heap at the last collection
)

// gcPercentIsSet reports whether the user has set what tuneGC adjusts. GOMEMLIMIT does not count: Go collects at that limit or
// after the percentage, whichever comes first.
func gcPercentIsSet(environ []string) bool {
	return slices.ContainsFunc(environ, func(v string) bool { return strings.HasPrefix(v, "GOGC=") })
}

// heapHeadroom returns how many bytes a heap of at least that size may grow before a collection. Each collection stops and wakes a thread
// for every core that the process sees, so a node with many cores collects less often, if it has the memory for that.
func heapHeadroom(cores int, memory int64) int64 {
	return max(min(int64(cores)*headroomPerCore, memory/8), leastHeadroom)
}

// tuneGC adjusts the garbage collector of a node with so much memory until ctx ends, so that the heap grows by about heapHeadroom between
// collections.
func tuneGC(ctx context.Context, memory int64) {
	sample := []metrics.Sample{{Name: liveHeapBytes}}
	was := debug.SetGCPercent(maxPercent)
	defer debug.SetGCPercent(was)
	set := maxPercent
	for range routine.Ticks(ctx, tuneInterval) {
		metrics.Read(sample)
		headroom := heapHeadroom(runtime.GOMAXPROCS(0), memory) // Go follows changes of the CPU limit
		if percent := gcPercent(int64(sample[0].Value.Uint64()), headroom); percent != set {
			set = percent
			debug.SetGCPercent(percent)
		}
	}
}

// gcPercent returns the value for debug.SetGCPercent for a heap with so many live bytes. It is a multiple of ten, so that it
// changes rarely: each change stops all goroutines briefly.
func gcPercent(live, headroom int64) int {
	if live <= headroom {
		return maxPercent
	}
	return max(minPercent, int(headroom*10/live)*10)
}
