package server

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

const (
	// foregroundFor is how long after another client's request background transactions are delayed.
	foregroundFor = time.Second
	// backgroundRest is how long the node rests after a background transaction, in durations of that transaction. It leaves
	// most of the node's time to other clients.
	backgroundRest = 20
	// maxBackgroundRest limits the rest after a transaction that was slow for another reason, such as an election.
	maxBackgroundRest = time.Second
)

// backgroundGate delays background transactions, such as those of an import, while the node has other requests. Then it admits one at a
// time, and rests after each. Without other requests it admits all.
//
// A low rank in admission cannot replace the rests. It would start a large transaction whenever nothing runs, and most other requests
// would then wait behind one in the raft log.
type backgroundGate struct {
	// requests counts completed requests for single keys and transactions, background ones included. Listings do not count: bulk deletions
	// list what they delete.
	requests atomic.Int64
	admitted atomic.Int64 // completed background transactions
	turn     chan struct{}

	mu    sync.Mutex // guards the fields below
	seen  int64      // requests of others at the last check
	until time.Time  // others count as active until then
}

func newBackgroundGate() *backgroundGate { return &backgroundGate{turn: make(chan struct{}, 1)} }

// isBackground reports whether a request has the lowest urgency of RFC 9218.
func isBackground(h http.Header) bool {
	for _, line := range h[api.HeaderPriority] {
		for member := range strings.SplitSeq(line, ",") {
			if strings.TrimSpace(member) == api.PriorityBackground {
				return true
			}
		}
	}
	return false
}

// errBackground is returned when a background transaction had no turn before its timeout.
var errBackground = detailed{api.ErrOverloaded, "the node was busy with other requests until the timeout of this background transaction"}

// enter waits until a background transaction may run, or ctx ends. Call leave after it.
func (g *backgroundGate) enter(ctx context.Context) (leave func(), err error) {
	if !g.othersActive(time.Now()) {
		return func() { g.admitted.Add(1) }, nil
	}
	traffic.Of(ctx).Release()
	select {
	case g.turn <- struct{}{}:
	case <-ctx.Done():
		g.admitted.Add(1)
		return nil, errBackground
	}
	began := time.Now()
	return func() {
		g.admitted.Add(1)
		time.AfterFunc(min(backgroundRest*time.Since(began), maxBackgroundRest), func() { <-g.turn })
	}, nil
}

// othersActive reports whether the node has had other requests recently.
func (g *backgroundGate) othersActive(now time.Time) bool {
	others := g.requests.Load() - g.admitted.Load()
	g.mu.Lock()
	defer g.mu.Unlock()
	if others > g.seen {
		g.seen, g.until = others, now.Add(foregroundFor)
	}
	return now.Before(g.until)
}
