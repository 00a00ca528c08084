package worker_test

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/command"
)

// A leader that restarted while its group was idle stamps too low. A key that it stamped must keep its whole TTL under the next
// leader, whose estimate is ahead.
func TestNoEarlyExpiryAfterLeaderWithSlowClock(t *testing.T) {
	for name, c := range map[string]*command.Command{
		"lease": {Kind: command.KindAcquireLease, Clock: 1000, Lease: &command.Lease{
			Name: []byte("m"), Waiter: waiterID(1), Owner: "o", TTL: 10_000,
		}},
		"key": {Kind: command.KindPut, Clock: 1000, Key: []byte("brief"), TTL: 10_000},
	} {
		t.Run(name, func(t *testing.T) {
			m := followerWithData(t)
			m.now += time.Hour // this node's clock has advanced all the time
			m.worker.Tick(m.now)
			m.settle()
			late := appendFrom(4, 20, 3, 0, 21)
			late.Entries = []*raftpb.Entry{{Index: new(uint64(21)), Term: new(uint64(4)), Data: command.Append(nil, c)}}
			m.worker.Deliver(0, late)
			m.settle()
			m.lead()
			m.tickAsLeader(90)
			if !m.lives(c) {
				t.Fatal("expired early")
			}
			m.tickAsLeader(20)
			if m.lives(c) {
				t.Fatal("never expired")
			}
		})
	}
}

// A leader that restarted stamps too low until it has applied its log, and correctly afterwards. A node that receives both
// kinds of stamp must count from the later ones.
func TestNoEarlyExpiryAfterLeaderThatAppliesLate(t *testing.T) {
	m := followerWithData(t)
	stamped := func(term, index uint64, c *command.Command) {
		msg := appendFrom(term, index-1, term-1, 0, index)
		msg.Entries = []*raftpb.Entry{{Index: new(index), Term: new(term), Data: command.Append(nil, c)}}
		m.worker.Deliver(0, msg)
		m.settle()
	}
	stamped(4, 21, &command.Command{Kind: command.KindPut, Clock: 50_000, Key: []byte("a")})
	stamped(5, 22, &command.Command{Kind: command.KindPut, Clock: 1000, Key: []byte("b")})
	m.now += 2 * time.Second // time until the new leader applies entry 21
	m.worker.Tick(m.now)
	m.settle()
	brief := &command.Command{Kind: command.KindPut, Clock: 50_000, Key: []byte("brief"), TTL: 10_000}
	lease := &command.Command{Kind: command.KindAcquireLease, Clock: 50_000, Lease: &command.Lease{
		Name: []byte("m"), Waiter: waiterID(1), Owner: "o", TTL: 10_000,
	}}
	msg := appendFrom(5, 22, 5, 0, 24)
	for i, c := range []*command.Command{brief, lease} {
		msg.Entries = append(msg.Entries, &raftpb.Entry{Index: new(23 + uint64(i)), Term: new(uint64(5)), Data: command.Append(nil, c)})
	}
	m.worker.Deliver(0, msg)
	m.settle()
	end := m.now + 10*time.Second
	m.lead()
	for ; m.now < end; m.tickAsLeader(1) {
		if !m.lives(brief) || !m.lives(lease) {
			t.Fatalf("expired %v early", end-m.now)
		}
	}
	m.tickAsLeader(10)
	if m.lives(brief) || m.lives(lease) {
		t.Fatal("never expired")
	}
}

// lead makes node 2 win an election.
func (m *testNode) lead() {
	m.t.Helper()
	for n := 0; m.worker.Status()[0].Role != "leader"; n++ {
		if n > 100 {
			m.t.Fatal("no leader was elected")
		}
		m.tickAsLeader(1)
	}
}

// lives reports whether the key that c sets exists.
func (m *testNode) lives(c *command.Command) bool {
	m.t.Helper()
	if c.Lease == nil {
		return m.exists(string(c.Key))
	}
	a := m.ask(&worker.Op{Group: 0, Kind: worker.Read, LeaseName: c.Lease.Name})
	m.settle()
	m.followerAnswers()
	return a.err == nil && a.times == 1
}
