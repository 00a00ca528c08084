package transport

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

// drainQuiet is how long no request must have come for Drain to end: longer than an answer takes to leave.
const drainQuiet = 20 * time.Millisecond

// Drain returns once no request of another node is under way and none has come for a while, or when ctx ends. A caller whose
// stream ends before its answer cannot know whether its request was carried out. Requests that
// Config.HandleInline answers change nothing and do not count.
func (t *Transport) Drain(ctx context.Context) {
	n := &t.counters
	for {
		came := n.requests.Load()
		if !routine.Sleep(ctx, drainQuiet) || n.handling.Load() == 0 && n.requests.Load() == came {
			return
		}
	}
}
