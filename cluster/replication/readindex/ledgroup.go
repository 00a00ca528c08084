package readindex

import (
	"cmp"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// ledGroup is a group that this node leads, in one term.
type ledGroup struct {
	ReplicaState
	otherVoters []replica.ID // in the order in which they are asked
	unconfirmed []read       // reads that wait for acknowledgements, in order
	confirmed   []read       // reads that wait for the engine, in order
	acks        []ack
	lagPosition int // in Tracker.lagging, from 1; 0 if it is not there
}

type read struct {
	tag   Tag
	after uint64 // the last request before the read began: only later ones can confirm it
	index uint64 // the engine must have applied it
}

// ack is what a voter has acknowledged in this term.
type ack struct {
	voter   replica.ID
	valid   bool        // version is set
	version TermVersion // at which it knew no later term
	number  uint64      // of the last request that it has answered with this version
	denied  bool        // it knows another term; not asked again before the next tick
}

// otherVoters returns the voters of both halves of a configuration without the replica itself. Each node starts with the node
// IDs after its own, which spreads the load.
func otherVoters(s *ReplicaState) []replica.ID {
	var ids []replica.ID
	for _, half := range [...][]uint64{s.Voters, s.Outgoing} {
		for _, v := range half {
			if id := replica.ID(v); id != s.Replica && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	own := s.Replica.Node()
	slices.SortFunc(ids, func(a, b replica.ID) int { return cmp.Or(cmp.Compare(a.Node()-own, b.Node()-own), cmp.Compare(a, b)) })
	return ids
}

// hasQuorum reports whether a majority of voters has answered a request after the given one. The replica itself counts if it is
// a voter.
func (g *ledGroup) hasQuorum(voters []uint64, after uint64) bool {
	n := 0
	for _, id := range voters {
		if v := g.findAck(replica.ID(id)); replica.ID(id) == g.Replica || v != nil && v.number > after {
			n++
		}
	}
	return n > len(voters)/2
}

// recordAcks counts a response for the voters on its node whose TermVersion has not changed. It reports whether any
// acknowledgement is new.
func (g *ledGroup) recordAcks(from ring.NodeID, resp *Response) bool {
	changed := false
	for i := range g.acks {
		v := &g.acks[i]
		if v.voter.Node() == from && v.valid && v.version == resp.Version && v.number < resp.Number {
			v.number, changed = resp.Number, true
		}
	}
	return changed
}

func (g *ledGroup) findAck(voter replica.ID) *ack {
	for i := range g.acks {
		if g.acks[i].voter == voter {
			return &g.acks[i]
		}
	}
	return nil
}

// ackOf returns a voter's ack, and creates it if necessary.
func (g *ledGroup) ackOf(voter replica.ID) *ack {
	if v := g.findAck(voter); v != nil {
		return v
	}
	g.acks = append(g.acks, ack{voter: voter})
	return &g.acks[len(g.acks)-1]
}

// isCurrent reports whether the voter's claim was confirmed at the latest known TermVersion of its node.
func (g *ledGroup) isCurrent(voter replica.ID, p *peer) bool {
	v := g.findAck(voter)
	return v != nil && v.valid && p.lastResponse > 0 && v.version == p.version
}
