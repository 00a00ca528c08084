package replica_test

import (
	"io"
	"log"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const (
	groupID       = ring.PartitionID(7)
	firstIndex    = 10 // index and
	firstTerm     = 1  // term from which every member starts
	electionTicks = 4
)

// peer is a member with its log. Its state machine only counts entries.
type peer struct {
	*replica.Replica
	t   *testing.T
	log *raftlog.Log

	inbox             []*raftpb.Message
	early, late       []*raftpb.Message // all sent messages
	dropped, lost     []replica.Tag
	ours, overwritten []replica.Tag // tags returned by Applied
	maxSentCommit     uint64        // highest commit index in sent messages
}

// members starts n members of a group.
func members(t *testing.T, n int) []*peer {
	t.Helper()
	cs := &raftpb.ConfState{}
	for i := range n {
		cs.Voters = append(cs.Voters, uint64(peerID(i)))
	}
	return membersOf(t, n, cs)
}

// membersOf starts n members of a group with this configuration.
func membersOf(t *testing.T, n int, cs *raftpb.ConfState) []*peer {
	t.Helper()
	var out []*peer
	for i := range n {
		l, err := raftlog.Open(memfs.New(), "log", raftlog.Options{ID: 1})
		if err != nil {
			t.Fatal(err)
		}
		var b raftlog.Batch
		b.Reset(groupID, firstIndex, firstTerm)
		b.SetHardState(groupID, raftlog.HardState{Replica: uint64(peerID(i)), Term: firstTerm, Commit: firstIndex})
		if err := l.Write(&b, true); err != nil {
			t.Fatal(err)
		}
		r, err := replica.New(replica.Config{
			Group: groupID, ID: peerID(i), Log: l, Applied: firstIndex, AppliedTerm: firstTerm,
			Conf: replica.EncodeConf(cs), ElectionTicks: electionTicks, HeartbeatTicks: 1, Logger: quiet(),
		})
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, &peer{Replica: r, t: t, log: l})
	}
	return out
}

func quiet() raft.Logger { return &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)} }

func peerID(i int) replica.ID { return replica.MakeID(ring.NodeID(i+1), 1) }

// step delivers a message, which must not cause an error.
func (p *peer) step(m *raftpb.Message) {
	p.t.Helper()
	if err := p.Step(m); err != nil {
		p.t.Fatal(err)
	}
}

// processReady processes one Ready in the documented order.
func (p *peer) processReady() replica.Ready {
	p.t.Helper()
	rd := p.Ready()
	p.checkSentCommit(&rd)
	p.early = append(p.early, rd.BeforeSync...)
	p.dropped, p.lost = append(p.dropped, rd.Dropped...), append(p.lost, rd.Lost...)
	if rd.MustSync {
		var b raftlog.Batch
		if len(rd.Entries) > 0 {
			b.Append(groupID, replica.ToLog(nil, rd.Entries))
		}
		if rd.HasState {
			b.SetHardState(groupID, rd.State)
		}
		if err := p.log.Write(&b, true); err != nil {
			p.t.Fatal(err)
		}
	}
	p.Stable(&rd)
	p.late = append(p.late, rd.AfterSync...)
	for _, e := range rd.Committed {
		if p.Condition() == replica.Halted {
			if err := p.Skip(e); err != nil {
				p.t.Fatal(err)
			}
			continue
		}
		if e.GetType() != raftpb.EntryNormal {
			if _, err := p.ApplyConf(e); err != nil {
				p.t.Fatal(err)
			}
		}
		tag, ours := p.Applied(e.GetIndex(), e.GetTerm())
		switch {
		case tag != nil && ours:
			p.ours = append(p.ours, tag)
		case tag != nil:
			p.overwritten = append(p.overwritten, tag)
		}
	}
	p.Advance(&rd)
	return rd
}

// checkSentCommit checks that no message has a higher commit index than SentCommit.
func (p *peer) checkSentCommit(rd *replica.Ready) {
	p.t.Helper()
	for _, m := range slices.Concat(rd.BeforeSync, rd.AfterSync) {
		switch m.GetType() {
		case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
			p.maxSentCommit = max(p.maxSentCommit, m.GetCommit(), m.GetSnapshot().GetMetadata().GetIndex())
		}
	}
	if p.maxSentCommit > p.SentCommit() {
		p.t.Fatalf("%v has sent commit index %d, but SentCommit is %d", p.ID(), p.maxSentCommit, p.SentCommit())
	}
}

// settle delivers messages between peers until there are none. Messages from and to other members are lost.
func settle(peers ...*peer) {
	for busy := true; busy; {
		busy = false
		for _, p := range peers {
			for _, m := range p.inbox {
				p.step(m)
			}
			p.inbox = nil
			for p.HasReady() {
				busy = true
				rd := p.processReady()
				for _, m := range append(rd.BeforeSync, rd.AfterSync...) {
					for _, to := range peers {
						if uint64(to.ID()) == m.GetTo() {
							to.inbox = append(to.inbox, m)
						}
					}
				}
			}
		}
	}
}

// elect makes the first of peers the leader, with the votes of all.
func elect(t *testing.T, peers ...*peer) {
	t.Helper()
	for _, p := range peers[1:] {
		p.ForgetLeader()
	}
	peers[0].ForgetLeader()
	peers[0].Campaign()
	settle(peers...)
	if !peers[0].Serving() {
		t.Fatalf("%v does not lead", peers[0].ID())
	}
}
