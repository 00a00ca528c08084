package serve

import (
	"context"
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
	// heapHeadroom is how much a heap of at least this size may grow before a collection, in bytes.
	heapHeadroom = 64 << 20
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

// tuneGC adjusts the garbage collector until ctx ends, so that the heap grows by about heapHeadroom between collections.
func tuneGC(ctx context.Context) {
	sample := []metrics.Sample{{Name: liveHeapBytes}}
	was := debug.SetGCPercent(maxPercent)
	defer debug.SetGCPercent(was)
	set := maxPercent
	for range routine.Ticks(ctx, tuneInterval) {
		metrics.Read(sample)
		if percent := gcPercent(sample[0].Value.Uint64()); percent != set {
			set = percent
			debug.SetGCPercent(percent)
		}
	}
}

// gcPercent returns the value for debug.SetGCPercent for a heap with so many live bytes. It is a multiple of ten, so that it
// changes rarely: each change stops all goroutines briefly.
func gcPercent(live uint64) int {
	if live <= heapHeadroom {
		return maxPercent
	}
	return max(minPercent, int(heapHeadroom*10/live)*10)
}
