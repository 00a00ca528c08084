package monitor

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
)

// workerTimeout is how long the worker may take to name the members of its groups. If it takes longer, its last answer counts.
const workerTimeout = 100 * time.Millisecond

// Outage says which requests fail because nodes are down, and what helps; "" if all partitions have a majority. It asks no other node,
// and costs little: every request that fails may call it.
func (m *Monitor) Outage() string {
	if f := m.localFacts(); f != nil {
		return health.Unavailable(f)
	}
	return ""
}

// HasMajority reports whether enough replicas of p run to elect a leader, as far as this node knows.
func (m *Monitor) HasMajority(p ring.PartitionID) bool {
	f := m.localFacts()
	switch {
	case f == nil:
		return true
	case p == ring.MetaPartition:
		return !f.LostMajority(&f.Metadata)
	}
	return int(p) >= len(f.Partitions) || !f.LostMajority(&f.Partitions[p])
}

// localFacts are the members and partitions as this node knows them now, or did half a second ago; nil if it is no member. The caller
// must not change them.
func (m *Monitor) localFacts() *health.Facts {
	m.mu.Lock()
	f, at := m.local, m.localAt
	m.mu.Unlock()
	if f != nil && time.Since(at) < sharedFor {
		return f
	}
	shared, _, _ := m.flights.Do("local", func() (any, error) { return m.newLocalFacts(), nil })
	f, _ = shared.(*health.Facts)
	return f
}

func (m *Monitor) newLocalFacts() *health.Facts {
	s := m.cfg.Router.State()
	if !m.cfg.Member() || s == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(m.cfg.Context, workerTimeout)
	defer cancel()
	own, answers := &report{Groups: m.localGroups(ctx)}, m.members(s)
	if i := indexOf(answers, m.cfg.Self()); i >= 0 {
		answers[i].report = own
	}
	now := time.Now()
	f := m.facts(s, answers, now)
	if m.settled.Load() == s.Epoch { // then the placement names the voters of the groups elsewhere
		for i := range f.Partitions {
			f.Partitions[i].Assumed = false
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.local, m.localAt = f, now
	return f
}
