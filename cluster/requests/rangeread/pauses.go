package rangeread

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/sched"
)

const (
	// MaxPause is how long a pause lasts between near nodes if its reader does not end it.
	MaxPause = 200 * time.Millisecond
	// pauseRoundTrips is how many round trips a pause may last beyond MaxPause. Running transactions take about six, and twice that if
	// one waits for another. Then an attempt of three must fit, after one that began too early.
	pauseRoundTrips = 16
	// longestPause bounds a pause at any distance.
	longestPause = 2 * time.Second
	// maxPauses bounds a node's pauses. Further ones are dropped, which only costs their readers attempts.
	maxPauses = 256
)

// PauseLength is how long a pause lasts if its reader does not end it. roundTrip is the longest one to another node.
func PauseLength(roundTrip time.Duration) time.Duration {
	return min(MaxPause+pauseRoundTrips*roundTrip, longestPause)
}

// Pauses are the ranges whose writes a node delays for readers below feature level 11 (S3). Only the requests of clients may wait for
// them, before they are routed: then they hold no locks. It is safe for concurrent use.
type Pauses struct {
	sched sched.Scheduler
	some  atomic.Bool // len(pauses) > 0

	mu     sync.Mutex // guards pauses
	pauses []pause
}

type pause struct {
	Range
	id    uint64
	ended chan struct{}
	timer sched.Timer
}

// NewPauses returns a table without pauses.
func NewPauses(s sched.Scheduler) *Pauses { return &Pauses{sched: s} }

// Begin is BeginFor between near nodes.
func (t *Pauses) Begin(id uint64, r Range) { t.BeginFor(id, r, MaxPause) }

// BeginFor pauses a range until End, for at most length. It keeps r.
func (t *Pauses) BeginFor(id uint64, r Range, length time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.pauses) >= maxPauses || t.find(id) >= 0 {
		return
	}
	t.pauses = append(t.pauses, pause{r, id, make(chan struct{}), t.sched.AfterFunc(length, func() { t.End(id) })})
	t.some.Store(true)
}

// End ends a pause, if there is one with this ID.
func (t *Pauses) End(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := t.find(id); i >= 0 {
		t.pauses[i].timer.Stop()
		close(t.pauses[i].ended)
		t.pauses = slices.Delete(t.pauses, i, i+1)
		t.some.Store(len(t.pauses) > 0)
	}
}

func (t *Pauses) find(id uint64) int {
	return slices.IndexFunc(t.pauses, func(p pause) bool { return p.id == id })
}

// Any reports whether a request needs to call Wait. It costs one atomic load.
func (t *Pauses) Any() bool { return t.some.Load() }

// Holds reports whether a write of key must wait. Without pauses it costs one atomic load.
func (t *Pauses) Holds(key []byte) bool {
	if !t.Any() {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.pauses, func(p pause) bool { return p.Contains(key) })
}

// Wait delays a request until the present pauses of the ranges that it changes have ended. Later pauses do not delay it, so it cannot
// starve. A nil end means no bound. If the request has a deadline, it waits for at most half of its time, so that no pause fails it.
func (t *Pauses) Wait(ctx context.Context, deadline time.Time, changes func(start, end []byte) bool) {
	t.mu.Lock()
	met := slices.Clone(t.pauses)
	t.mu.Unlock()
	met = slices.DeleteFunc(met, func(p pause) bool { return !changes(p.Start, p.End) })
	if len(met) > 0 && !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = sched.WithTimeout(ctx, t.sched, deadline.Sub(t.sched.Now())/2)
		defer cancel()
	}
	for _, p := range met {
		traffic.Of(ctx).Waited(traffic.Lock)
		t.sched.Wait(p.ended, ctx.Done(), nil)
	}
}
