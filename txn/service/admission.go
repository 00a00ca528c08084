package service

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// Requests that would lock the same key wait at their coordinator, where they hold no locks and write no log entries. PROTOCOL.md,
// "Contention", has the rules.

// minRecheck is the least time after which a waiting request checks again whether it can still finish.
const minRecheck = 10 * time.Millisecond

// ticket stands for a request from its arrival until it is decided.
type ticket struct {
	mayHaveLastAgent bool

	number uint64   // in order of arrival
	uses   []keyUse // by ascending group
	state  ticketState
	turn   chan struct{} // closed when it starts; nil if it did not have to wait

	// These are set when it starts, and are constant from then on.
	started   time.Time
	contended []ring.PartitionID
	lastAgent bool // the first of contended is the last agent
}

type ticketState uint8

const (
	ticketEnded ticketState = iota
	ticketWaits
	ticketRuns
)

// line has the tickets that wait to write a key, and the running ones that lock it.
type line struct {
	tickets []*ticket // in order of arrival
	running int
	took    time.Duration // moving average of the time for which they run
}

func (l *line) remove(t *ticket) bool {
	i := slices.Index(l.tickets, t)
	if i >= 0 {
		l.tickets = slices.Delete(l.tickets, i, i+1)
	}
	return i >= 0
}

// admit waits until the request may prepare. The caller must pass the ticket to contention.leave. After an error nothing has left the node.
func (s *Service) admit(ctx context.Context, plan *txn.Plan, deadline time.Time) (*ticket, error) {
	t := &ticket{mayHaveLastAgent: plan.Protocol == command.Auto && !s.cfg.NoLastAgents && s.cfg.Level() >= feature.LastAgents}
	if len(plan.Parts) == 1 {
		return t, nil // it holds no locks
	}
	s.contention.arrive(t, plan, s.sched.Now())
	if t.turn != nil && !s.awaitTurn(ctx, t, deadline) {
		s.contention.leave(t, s.sched.Now())
		return nil, &txn.Error{Err: txn.ErrCrowded}
	}
	return t, nil
}

// awaitTurn waits until t has started. It returns false as soon as t is unlikely to finish by the deadline, if too many wait, or if ctx or
// the service ends.
func (s *Service) awaitTurn(ctx context.Context, t *ticket, deadline time.Time) bool {
	defer s.inLine.Add(-1)
	if s.inLine.Add(1) > int64(s.cfg.MaxRunning) {
		return false
	}
	for ctx.Err() == nil && s.ctx.Err() == nil {
		now := s.sched.Now()
		spare := deadline.Sub(now) - s.contention.needs(t, now)
		if spare <= 0 {
			return false
		}
		limited, cancel := s.sched.WithDeadline(ctx, now.Add(max(spare/2, minRecheck)))
		started := s.sched.Wait(t.turn, limited.Done(), s.ctx.Done()) == 0
		cancel()
		if started {
			return true
		}
	}
	return false
}

// arrive puts a new ticket into the lines of its keys, and starts it if it may run.
func (c *contention) arrive(t *ticket, p *txn.Plan, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.issue(t, p, now)
	for _, u := range t.uses {
		if u.writes {
			u.line.tickets = append(u.line.tickets, t)
		}
	}
	if t.mayRun(now) {
		t.start(now)
		return
	}
	t.state, t.turn = ticketWaits, make(chan struct{})
}

// lines visits the lines of the keys that t would lock exclusively if it started now.
func (t *ticket) lines(now time.Time) iter.Seq[*line] {
	return func(visit func(*line) bool) {
		hot, some := t.hotGroup(now)
		for _, u := range t.uses {
			if u.writes && (!some || u.group != hot) && !visit(&u.line) {
				return
			}
		}
	}
}

// mayRun reports whether no line of t has a running ticket, or t is the oldest in each of them. So a waiting ticket keeps no key idle, and those
// that pass it cannot starve it.
func (t *ticket) mayRun(now time.Time) bool {
	free, oldest := true, true
	for l := range t.lines(now) {
		free = free && l.running == 0
		oldest = oldest && l.tickets[0] == t
	}
	return free || oldest
}

// needs estimates the time that a waiting ticket needs: that of those ahead in its slowest line, and twice the usual time for itself.
func (c *contention) needs(t *ticket, now time.Time) (most time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for l := range t.lines(now) {
		most = max(most, l.took*time.Duration(slices.Index(l.tickets, t)+2))
	}
	return most
}

func (t *ticket) start(now time.Time) {
	t.state, t.started = ticketRuns, now
	t.chooseGroups(now)
	for _, u := range t.uses {
		switch {
		case !u.writes:
		case t.lastAgent && u.group == t.contended[0]:
			u.line.remove(t)
		default:
			u.line.running++
		}
	}
}

// leave ends a ticket, and starts the waiting ones that may run then, the oldest first. A second call does nothing.
func (c *contention) leave(t *ticket, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var next []*ticket
	for _, u := range t.uses {
		if !u.writes {
			continue
		}
		u.writers--
		if !u.line.remove(t) {
			continue
		}
		if t.state == ticketRuns {
			u.line.running--
			u.line.took += (now.Sub(t.started) - u.line.took) / 8
		}
		if u.line.running > 0 { // only the oldest may run beside another
			next = append(next, u.line.tickets[0])
		} else {
			next = append(next, u.line.tickets...)
		}
	}
	t.state, t.uses = ticketEnded, nil
	slices.SortFunc(next, func(a, b *ticket) int { return cmp.Compare(a.number, b.number) })
	for _, w := range slices.Compact(next) {
		if w.state == ticketWaits && w.mayRun(now) {
			w.start(now)
			close(w.turn)
		}
	}
}
