package service

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/txn"
)

// machine is a state machine of package txn.
type machine interface {
	Step(now time.Time, ev txn.Event) *txn.Effects
}

// task runs one machine: it executes the machine's effects and passes replies and timer ticks to it.
type task struct {
	s         *Service
	onEffects func(*txn.Effects)            // for the machine's owner; called with mu held, so it must not block
	observe   func(txn.Event, *txn.Effects) // from Config.Observer, or nil
	metDamage atomic.Bool                   // a leader has refused a command because it has lost one of its keys
	request   *traffic.Request              // of the client; nil for a recovery; set before the first step
	conn      traffic.Conn                  // of the client, if the transaction writes; set before the first step
	begun     atomic.Bool                   // a group has replied, so the transaction goes on without its client
	answerBy  time.Time                     // when the client has its answer at the latest; zero for a recovery; set before the first step

	mu      sync.Mutex // guards the fields below, and serializes the machine's steps
	machine machine
	timer   sched.Timer
	timerAt time.Time // when timer fires; zero if it has
	stopped bool
}

func (s *Service) newTask(m machine, onEffects func(*txn.Effects)) *task {
	return &task{s: s, machine: m, onEffects: onEffects}
}

// step passes an event to the machine and executes the effects.
func (t *task) step(ev txn.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stepLocked(ev)
}

// stepLocked is step for callers that hold mu.
func (t *task) stepLocked(ev txn.Event) {
	if t.stopped || t.s.ctx.Err() != nil {
		return
	}
	now := t.s.sched.Now()
	e := t.machine.Step(now, ev)
	if e.Alarm != "" {
		t.s.alarm(e.Alarm)
	}
	for i := range e.Commands {
		t.send(&e.Commands[i])
	}
	t.setTimer(now, e.Wake)
	t.onEffects(e)
	if t.observe != nil {
		t.observe(ev, e)
	}
	if e.Finished {
		t.stopLocked()
	}
}

// stop abandons a machine that has not finished. Another node can finish its work.
func (t *task) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopLocked()
}

func (t *task) stopLocked() {
	t.stopped = true
	if t.timer != nil {
		t.timer.Stop()
	}
}

// setTimer makes sure that the machine gets a tick at the given time. It leaves a timer alone that fires earlier: usually the
// machine finishes before that, and an early tick does no harm.
func (t *task) setTimer(now, at time.Time) {
	switch {
	case at.IsZero():
	case t.timer == nil:
		t.timerAt, t.timer = at, t.s.sched.AfterFunc(at.Sub(now), t.tick)
	case t.timerAt.IsZero(), at.Before(t.timerAt):
		t.timerAt = at
		t.timer.Reset(at.Sub(now))
	}
}

// tick runs on the timer's goroutine. Service.Close waits for it.
func (t *task) tick() {
	if !t.s.begin() {
		return
	}
	defer t.s.running.Done()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timerAt = time.Time{}
	t.stepLocked(txn.Tick{})
}
