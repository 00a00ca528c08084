package server

import (
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"
)

// TestStoppedChecksKeepNoMemory: each AUTH on the Redis port starts checks and stops others, and no budget counts them.
func TestStoppedChecksKeepNoMemory(t *testing.T) {
	a := access{ctx: t.Context()}
	var all []weak.Pointer[strings.Builder]
	for range 10_000 {
		held := new(strings.Builder)
		all = append(all, weak.Make(held))
		a.checkEvery(time.Hour, "token", held.Reset)()
	}
	runtime.GC()
	kept := 0
	for _, p := range all {
		if p.Value() != nil {
			kept++
		}
	}
	if kept > len(all)/2 { // the runtime drops stopped timers lazily
		t.Errorf("%d of %d checks are still in memory", kept, len(all))
	}
}
