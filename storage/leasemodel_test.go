package storage_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/lease"
)

// leaseModel is the expected state of leases: a holder and a queue for each name.
type leaseModel struct {
	clock    command.Millis
	revision command.Version
	leases   map[string]*leaseState
	over     map[command.WaiterID]bool // cancelled
}

type leaseState struct {
	token    command.Version
	holder   command.Lease
	deadline command.Millis
	line     []leaseWait
}

type leaseWait struct {
	command.Lease
	until command.Millis
}

func (m *leaseModel) grant(l command.Lease) *leaseState {
	m.revision++
	return &leaseState{token: m.revision, holder: l, deadline: m.clock + l.TTL + 1}
}

// end gives a lease to the first waiter, or frees it.
func (m *leaseModel) end(name string) {
	s := m.leases[name]
	if len(s.line) == 0 {
		m.revision++
		delete(m.leases, name)
		return
	}
	next := m.grant(s.line[0].Lease)
	next.line = s.line[1:]
	m.leases[name] = next
}

func (m *leaseModel) apply(c *command.Command) command.LeaseReplyKind {
	m.clock = max(m.clock, c.Clock)
	if c.Kind == command.KindExpireLeases {
		until := m.clock
		if c.Level >= feature.ExactLockExpiry {
			until = c.Clock
		}
		m.lapse(until)
		return command.LeasesExpired
	}
	l := *c.Lease
	name := string(l.Name)
	s := m.leases[name]
	switch c.Kind {
	case command.KindAcquireLease:
		return m.acquire(s, l)
	case command.KindCancelLease:
		m.over[l.Waiter] = true
		if s != nil && s.holder.Waiter == l.Waiter {
			m.end(name)
		} else if s != nil {
			s.line = slices.DeleteFunc(s.line, func(w leaseWait) bool { return w.Waiter == l.Waiter })
		}
		return command.LeaseEnded
	}
	if s == nil || s.token != l.FencingToken {
		return command.LeaseLost
	}
	if c.Kind == command.KindReleaseLease {
		m.end(name)
		return command.LeaseReleased
	}
	if l.TTL != 0 {
		s.holder.TTL = l.TTL
	}
	s.deadline = m.clock + s.holder.TTL + 1
	return command.LeaseGranted
}

func (m *leaseModel) acquire(s *leaseState, l command.Lease) command.LeaseReplyKind {
	switch {
	case m.over[l.Waiter]:
		return command.LeaseEnded
	case s == nil:
		m.leases[string(l.Name)] = m.grant(l)
		return command.LeaseGranted
	case s.holder.Waiter == l.Waiter:
		return command.LeaseGranted
	case slices.ContainsFunc(s.line, func(w leaseWait) bool { return w.Waiter == l.Waiter }):
		return command.LeaseQueued
	case l.Wait == 0:
		return command.LeaseHeld
	}
	s.line = append(s.line, leaseWait{l, m.clock + l.Wait})
	return command.LeaseQueued
}

// lapse expires what is due at a time, in the order of time, then leases by name, then waits.
func (m *leaseModel) lapse(until command.Millis) {
	type due struct {
		at     command.Millis
		name   string
		waiter command.WaiterID
	}
	var all []due
	for name, s := range m.leases {
		all = append(all, due{at: s.deadline, name: name})
		for _, w := range s.line {
			all = append(all, due{w.until, name, w.Waiter})
		}
	}
	slices.SortFunc(all, func(a, b due) int {
		switch {
		case a.at != b.at:
			return int(a.at) - int(b.at)
		case a.waiter != b.waiter:
			return a.waiter.Compare(b.waiter)
		case a.name < b.name:
			return -1
		}
		return 1
	})
	for _, d := range all {
		switch s := m.leases[d.name]; {
		case d.at > until:
			return
		case d.waiter == command.WaiterID{}:
			m.end(d.name)
		default:
			s.line = slices.DeleteFunc(s.line, func(w leaseWait) bool { return w.Waiter == d.waiter })
		}
	}
}

// TestLeaseModel compares random commands, with restarts and snapshots between them, with the model, including fencing tokens.
// Clocks stay below EndedWaiterTTL, so that no ended waiter is forgotten.
func TestLeaseModel(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		r := newReplica(t, 1)
		m := &leaseModel{leases: map[string]*leaseState{}, over: map[command.WaiterID]bool{}}
		last := map[string]command.Version{}
		fresh := uint64(0)
		for range rapid.IntRange(1, 60).Draw(t, "commands") {
			c := drawLease(t, &fresh, m)
			want := m.apply(c)
			res := r.apply(c)
			if res.Lease == nil || res.Lease.Kind != want {
				t.Fatalf("%v %+v: got %+v, want kind %d", c.Kind, c.Lease, res.Lease, want)
			}
			switch rapid.IntRange(0, 9).Draw(t, "disturb") {
			case 0:
				r.open()
			case 1:
				b := r.snapshot()
				*r = *newReplica(t, 1)
				r.must(r.install(b))
			}
			r.verify()
			r.checkLeasesReopened()
			m.compare(t, r, last)
		}
	})
}

func drawLease(t *rapid.T, fresh *uint64, m *leaseModel) *command.Command {
	c := &command.Command{Clock: m.clock + command.Millis(rapid.IntRange(0, 40).Draw(t, "pass")), Limit: lease.MaxExpire}
	c.Kind = rapid.SampledFrom([]command.Kind{
		command.KindAcquireLease, command.KindAcquireLease, command.KindAcquireLease, command.KindCancelLease,
		command.KindRenewLease, command.KindReleaseLease,
		command.KindReleaseLease, command.KindExpireLeases,
	}).Draw(t, "kind")
	if c.Kind == command.KindExpireLeases {
		if rapid.Bool().Draw(t, "exact") {
			c.Level = feature.ExactLockExpiry
			c.Clock -= min(c.Clock, command.Millis(rapid.IntRange(0, 60).Draw(t, "slack")))
		}
		return c
	}
	name := rapid.SampledFrom([]string{"a", "b", "a\x00"}).Draw(t, "name")
	l := &command.Lease{Name: []byte(name)}
	switch c.Kind {
	case command.KindAcquireLease, command.KindCancelLease:
		number := rapid.Uint64Range(1, max(1, *fresh)).Draw(t, "number")
		if c.Kind == command.KindAcquireLease {
			*fresh++
			number = *fresh
			l.Owner, l.TTL = fmt.Sprint("o", number), command.Millis(rapid.IntRange(1, 100).Draw(t, "ttl"))
			l.Wait = command.Millis(rapid.IntRange(0, 2).Draw(t, "wait") * 50)
		}
		l.Waiter = command.WaiterID{Node: 1, Incarnation: 1, Number: number}
		repeat(t, m, c.Kind, l)
	default:
		l.FencingToken, l.TTL = command.Version(rapid.Uint64Range(1, uint64(m.revision)+1).Draw(t, "token")), 0
		if s := m.leases[name]; s != nil && rapid.Bool().Draw(t, "right") {
			l.FencingToken = s.token
		}
		if c.Kind == command.KindRenewLease {
			l.TTL = command.Millis(rapid.IntRange(0, 50).Draw(t, "ttl"))
		}
	}
	c.Lease = l
	return c
}

// repeat sometimes changes a command so that it refers to an existing waiter or holder, but never with the ID of another lease.
func repeat(t *rapid.T, m *leaseModel, k command.Kind, l *command.Lease) {
	s := m.leases[string(l.Name)]
	if k == command.KindCancelLease {
		for name, other := range m.leases {
			if other.holder.Waiter == l.Waiter || slices.ContainsFunc(other.line, func(w leaseWait) bool { return w.Waiter == l.Waiter }) {
				l.Name = []byte(name)
			}
		}
		return
	}
	if s == nil || rapid.IntRange(0, 3).Draw(t, "again") != 0 {
		return
	}
	l.Retried = true
	if n := len(s.line); n > 0 && rapid.Bool().Draw(t, "waits") {
		l.Waiter = s.line[rapid.IntRange(0, n-1).Draw(t, "which")].Waiter
		return
	}
	l.Waiter = s.holder.Waiter
}

func (m *leaseModel) compare(t *rapid.T, r *replica, last map[string]command.Version) {
	held, waiting := 0, 0
	for _, name := range []string{"a", "b", "a\x00"} {
		got, err := r.lease(name, 0)
		s := m.leases[name]
		if (err == nil) != (s != nil) {
			t.Fatalf("%q: %+v %v, want %+v", name, got, err, s)
		}
		if s == nil {
			continue
		}
		held, waiting = held+1, waiting+len(s.line)
		left := command.Millis(1)
		if s.deadline > m.clock {
			left = min(s.deadline-m.clock, s.holder.TTL)
		}
		if got.FencingToken != s.token || got.Owner != s.holder.Owner || got.TTL != left || got.Waiters != len(s.line) {
			t.Fatalf("%q: %+v, want %+v", name, got, s)
		}
		if got.FencingToken < last[name] {
			t.Fatalf("%q: token %d after %d", name, got.FencingToken, last[name])
		}
		last[name] = got.FencingToken
	}
	if h, w := r.p.Leases().Count(); h != held || w != waiting {
		t.Fatalf("%d held, %d wait; want %d and %d", h, w, held, waiting)
	}
}
