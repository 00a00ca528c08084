package rangecut

import (
	"context"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/sched"
)

// Turns lets the readers of a cluster freeze at the same time, and then leaves as much time to the writers (F1). Safety does not depend
// on it. It is safe for concurrent use.
type Turns struct {
	sched     sched.Scheduler
	roundTrip func() time.Duration

	mu      sync.Mutex // guards what follows, and the turns
	current *turn      // nil if none runs
	next    *turn
	resting bool
}

type turn struct {
	readers map[uint64]bool
	begun   chan struct{}
	began   time.Time
	timer   sched.Timer
}

func newTurn() *turn { return &turn{readers: make(map[uint64]bool), begun: make(chan struct{})} }

// NewTurns returns the Turns of a node. roundTrip returns the longest one to another node.
func NewTurns(s sched.Scheduler, roundTrip func() time.Duration) *Turns {
	return &Turns{sched: s, roundTrip: roundTrip, next: newTurn()}
}

// enter waits until the next turn begins, or ctx ends.
func (t *Turns) enter(ctx context.Context, id uint64) {
	t.mu.Lock()
	own := t.next
	own.readers[id] = true
	t.begin()
	t.mu.Unlock()
	if t.sched.Wait(own.begun, ctx.Done(), nil) != 0 {
		t.leave(id)
	}
}

// leave ends a reader's turn, or its wait for one.
func (t *Turns) leave(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.next.readers, id)
	if t.current == nil {
		return
	}
	if delete(t.current.readers, id); len(t.current.readers) == 0 {
		t.end(t.current)
	}
}

// begin begins the next turn if it is due. mu is held.
func (t *Turns) begin() {
	own := t.next
	if t.current != nil || t.resting || len(own.readers) == 0 {
		return
	}
	t.current, t.next = own, newTurn()
	own.began, own.timer = t.sched.Now(), t.after(limit(t.roundTrip()), func() { t.end(own) })
	close(own.begun)
}

// end ends a turn unless it has ended. mu is held.
func (t *Turns) end(own *turn) {
	if t.current != own {
		return
	}
	own.timer.Stop()
	t.current, t.resting = nil, true
	t.after(min(t.sched.Now().Sub(own.began), limit(t.roundTrip())), func() {
		t.resting = false
		t.begin()
	})
}

// after calls fn later, with mu held.
func (t *Turns) after(d time.Duration, fn func()) sched.Timer {
	return t.sched.AfterFunc(d, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		fn()
	})
}
