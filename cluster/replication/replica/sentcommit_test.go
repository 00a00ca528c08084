package replica_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// peer.checkSentCommit checks every Ready of all tests. This test adds late, duplicate and lost messages and changes of leader.
func TestSentCommitCoversAllMessages(t *testing.T) {
	for s := range seed.Series(t, tier.Pick(10, 50)) {
		rng := rand.New(rand.NewPCG(s, 1))
		ps := members(t, 3)
		elect(t, ps...)
		var wire []*raftpb.Message
		most := uint64(0)
		for range 400 {
			p := ps[rng.IntN(len(ps))]
			switch rng.IntN(8) {
			case 0:
				p.Tick()
			case 1, 2:
				_ = p.Propose([]byte("w"), "w") // other members refuse
			case 3:
				if rng.IntN(10) == 0 {
					p.ForgetLeader()
					p.Campaign()
				}
			default:
				wire = deliverOne(rng, ps, wire)
			}
			if p.HasReady() && rng.IntN(3) > 0 {
				rd := p.processReady()
				wire = append(wire, slices.Concat(rd.BeforeSync, rd.AfterSync)...)
			}
			most = max(most, p.maxSentCommit)
		}
		if most <= firstIndex {
			t.Fatalf("seed %d: no commit index was sent", s)
		}
	}
}

// deliverOne delivers one message. Some are lost, and some are delivered again later.
func deliverOne(rng *rand.Rand, ps []*peer, wire []*raftpb.Message) []*raftpb.Message {
	if len(wire) == 0 {
		return nil
	}
	i := rng.IntN(min(len(wire), 4))
	m, fate := wire[i], rng.IntN(20)
	if fate > 0 {
		for _, p := range ps {
			if uint64(p.ID()) == m.GetTo() {
				p.step(m)
			}
		}
	}
	if fate == 1 {
		return wire
	}
	return slices.Delete(wire, i, i+1)
}

// SentCommit includes a commit index as of the Ready that commits it, before the entries are applied.
func TestSentCommitPrecedesApplied(t *testing.T) {
	ps := members(t, 3)
	elect(t, ps...)
	propose(t, ps[0], "w")
	for _, m := range ps[0].processReady().BeforeSync {
		if m.GetTo() == uint64(peerID(1)) {
			ps[1].step(m)
		}
	}
	for _, m := range ps[1].processReady().AfterSync {
		ps[0].step(m)
	}
	before := ps[0].SentCommit()
	if ps[0].Ready(); ps[0].SentCommit() != before+1 || ps[0].AppliedIndex() != before {
		t.Errorf("SentCommit %d, applied %d; want %d and %d", ps[0].SentCommit(), ps[0].AppliedIndex(), before+1, before)
	}
}
