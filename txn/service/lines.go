package service

import (
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/line"
)

// ticket is a request in the lines of this node. While it waits there, it holds no locks and writes no log entries. It is a line.Owner.
type ticket struct {
	line.Ticket
	mayHaveLastAgent bool
	mayFailByRead    bool // see canFailByRead

	number uint64        // in order of arrival
	uses   []keyUse      // by ascending group
	turn   chan struct{} // closed when its wait ends; nil if it did not have to wait

	turns *turns // nil unless it is for the arbiter: during a session only the arbiter starts it
	asked bool   // an update of this session has told the arbiter of it

	queuedAt []byte // if it had to wait: the key with the longest line at its arrival

	// These are set when it starts, and are constant from then on.
	contended []ring.PartitionID
	lastAgent bool      // the first of contended is the last agent
	turnAt    time.Time // by the arbiter's clock; zero unless the arbiter has started it
}

// Ready implements line.Owner.
func (t *ticket) Ready() bool { return t.turns == nil || !t.turns.active }

// Wake implements line.Owner.
func (t *ticket) Wake(now time.Time) {
	t.chooseGroups(now)
	if t.turn != nil {
		close(t.turn)
	}
}

// arrive puts a new ticket into the lines of its keys, and starts it if it may run.
func (c *contention) arrive(t *ticket, p *txn.Plan, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.issue(t, p, now)
	places, longest, contended := make([]line.Place, 0, len(t.uses)), -1, false
	for _, u := range t.uses {
		if !u.writes {
			continue
		}
		places = append(places, line.Place{Line: &u.line, Group: u.group, Compared: u.compared})
		contended = contended || u.contended(now)
		if u.line.Len() > longest {
			t.queuedAt, longest = u.key, u.line.Len()
		}
	}
	// A request that writes a contended key goes to the arbiter. With a hot key it is better off with a last agent.
	if _, hot := t.HotGroup(now); contended && !hot && len(places) <= maxTurnKeys {
		t.turns = &c.turns
		c.turns.tickets = append(c.turns.tickets, t)
		routine.Signal(c.turns.changed)
	}
	c.lines.Join(&t.Ticket, t, places)
	c.lines.StartCandidates(now)
	if t.State == line.Waits {
		t.turn = make(chan struct{})
	}
}

// leave ends a ticket, and starts the waiting ones that may run then. A second call does nothing.
func (c *contention) leave(t *ticket, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.State == line.Ended {
		return
	}
	c.lines.Leave(&t.Ticket, now)
	if t.asked {
		routine.Signal(c.turns.changed)
	}
	for _, u := range t.uses {
		if u.writes {
			u.writers--
			u.line.CheckLen(u.writers)
		}
	}
	t.uses = nil
	c.lines.StartCandidates(now)
}

// recheck frees the lines of a waiting ticket of overdue ones, and estimates the time that it needs.
func (c *contention) recheck(t *ticket, now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines.ReleaseOverdue(&t.Ticket, now)
	c.lines.StartCandidates(now)
	return t.Needs(now)
}
