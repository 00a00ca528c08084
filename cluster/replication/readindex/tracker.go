// Package readindex confirms that this node may answer linearizable reads: that it still leads a group, or which index it must
// have applied as a follower. It is raft's ReadIndex (Raft thesis, 6.4), but one request to another node covers all groups that
// both nodes have voters of, and its response waits for no disk.
//
// Tracker has the reads, and answers followers. TermTable answers leaders. The package has no I/O, clock, goroutine or
// randomness. DESIGN.md shows why it is correct.
package readindex

import (
	"maps"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// ReplicaState is the state of a local replica. A leader must publish a new Commit before it sends it to any member, and a new
// configuration before it sends anything in it.
type ReplicaState struct {
	Group   ring.PartitionID
	Replica replica.ID
	Term    uint64
	Leading bool
	Leader  replica.ID // of the term, 0 if unknown
	// Serving is set once the leader has applied an entry of its own term, and with it all entries acknowledged before.
	Serving  bool
	Commit   uint64   // highest index that other members may have applied
	Applied  uint64   // index that the engine has applied
	Voters   []uint64 // replica.IDs; must not change after publishing
	Outgoing []uint64 // the other half of a joint configuration
}

// Tag identifies a read to its owner.
type Tag any

// OutgoingRequest is a request to send to a node.
type OutgoingRequest struct {
	To ring.NodeID
	Request
}

// Result is the result of a read.
type Result struct {
	Tag  Tag
	Term uint64 // in which the leadership was confirmed
	// Err is nil if the engine now has every write that was acknowledged before the read began. It is replica.ErrDropped if the
	// leadership has ended.
	Err error

	// At a follower, the engine has these writes once it has applied Index. Term is 0, and the error is ErrUnconfirmed.
	Index uint64
	Clock int64 // of the partition, at its leader
}

// Effects are the requests to send and the results to deliver, in any order.
type Effects struct {
	Requests []OutgoingRequest
	Results  []Result
}

// Tracker tracks the pending reads of this node. It is not safe for concurrent use. After other calls,
// the owner calls SendRequests if requests should be sent now, and then Take.
type Tracker struct {
	lastNumber  uint64 // of the last request
	pending     int    // reads
	groups      map[ring.PartitionID]*ledGroup
	unconfirmed []*ledGroup // groups with unconfirmed reads, in no order
	followed    map[ring.PartitionID]*followedGroup
	peers       map[ring.NodeID]*peer
	allPeers    []*peer // the same peers, in the order of their creation
	targets     []*peer // reused memory of SendRequests
	uneven      bool    // some peers are farther away than others
	effects     Effects

	joint   []jointRead
	cover   *cover      // nil after a change of leaderships, voters or claims
	lagging []*ledGroup // see noteLag
}

// NewTracker returns a Tracker of a node that leads no group.
func NewTracker() *Tracker {
	return &Tracker{
		groups: make(map[ring.PartitionID]*ledGroup), followed: make(map[ring.PartitionID]*followedGroup),
		peers: make(map[ring.NodeID]*peer),
	}
}

// Take returns the effects since the last Take.
func (t *Tracker) Take() Effects {
	e := t.effects
	t.effects = Effects{}
	return e
}

// Update takes over the state of a replica. Reads of a leadership that has ended fail.
func (t *Tracker) Update(s *ReplicaState) {
	g := t.groups[s.Group]
	if g != nil && (!s.Leading || s.Term != g.Term || s.Replica != g.Replica) {
		t.dropReads(g)
		g = nil
	}
	if !s.Leading {
		t.follow(s)
		return
	}
	t.unfollow(s.Group)
	if g == nil {
		g, t.cover = &ledGroup{}, nil
		t.groups[s.Group] = g
	}
	if !slices.Equal(g.Voters, s.Voters) || !slices.Equal(g.Outgoing, s.Outgoing) {
		g.otherVoters, t.cover = otherVoters(s), nil
	}
	g.ReplicaState = *s
	t.noteLag(g, !s.Serving || s.Applied < s.Commit)
	t.complete(g)
}

// Remove removes a group whose replica was destroyed.
func (t *Tracker) Remove(p ring.PartitionID) {
	if g := t.groups[p]; g != nil {
		t.dropReads(g)
	}
	t.unfollow(p)
}

// dropReads fails all reads of a group and removes it.
func (t *Tracker) dropReads(g *ledGroup) {
	for _, reads := range [...][]read{g.confirmed, g.unconfirmed} {
		for i := range reads {
			t.finish(&reads[i], Result{Err: replica.ErrDropped})
		}
	}
	delete(t.groups, g.Group)
	t.noteLag(g, false)
	t.cover = nil
	if len(g.unconfirmed) > 0 {
		t.removeUnconfirmed(g)
	}
}

func (t *Tracker) finish(q *read, e Result) {
	e.Tag = q.tag
	t.effects.Results = append(t.effects.Results, e)
	t.pending--
}

// removeUnconfirmed removes a group from t.unconfirmed.
func (t *Tracker) removeUnconfirmed(g *ledGroup) {
	t.unconfirmed = slices.DeleteFunc(t.unconfirmed, func(o *ledGroup) bool { return o == g })
}

// Read starts a read. It returns false if this node does not lead the group.
func (t *Tracker) Read(p ring.PartitionID, tag Tag) bool {
	g := t.groups[p]
	if g == nil {
		return false
	}
	if len(g.unconfirmed) == 0 {
		t.unconfirmed = append(t.unconfirmed, g)
	}
	g.unconfirmed = append(g.unconfirmed, read{tag: tag, after: t.lastNumber, index: g.Commit})
	t.pending++
	t.complete(g) // a sole voter needs no confirmation
	return true
}

// Pending returns the number of pending reads.
func (t *Tracker) Pending() int { return t.pending }

// Cancel removes reads for whose tags gone returns true. They get no result.
func (t *Tracker) Cancel(gone func(Tag) bool) {
	t.pending -= len(t.joint)
	t.joint = slices.DeleteFunc(t.joint, func(q jointRead) bool { return gone(q.tag) })
	t.pending += len(t.joint)
	for _, p := range t.allPeers {
		before := len(p.waiting) + len(p.asked)
		drop := func(q followerRead) bool { return gone(q.tag) }
		p.waiting, p.asked = slices.DeleteFunc(p.waiting, drop), slices.DeleteFunc(p.asked, drop)
		t.pending -= before - len(p.waiting) - len(p.asked)
	}
	for _, g := range t.groups {
		before := len(g.unconfirmed) + len(g.confirmed)
		if before == 0 {
			continue
		}
		isOpen := len(g.unconfirmed) > 0
		drop := func(q read) bool { return gone(q.tag) }
		g.unconfirmed, g.confirmed = slices.DeleteFunc(g.unconfirmed, drop), slices.DeleteFunc(g.confirmed, drop)
		t.pending -= before - len(g.unconfirmed) - len(g.confirmed)
		if isOpen && len(g.unconfirmed) == 0 {
			t.removeUnconfirmed(g)
		}
	}
}

// Close fails all reads.
func (t *Tracker) Close() {
	t.dropJoint()
	for _, p := range slices.Sorted(maps.Keys(t.groups)) {
		t.dropReads(t.groups[p])
	}
	for _, p := range t.allPeers {
		t.failReads(p)
	}
}

// complete confirms the reads of a group for which a majority has answered, and ends those that the engine can answer.
func (t *Tracker) complete(g *ledGroup) {
	n := 0
	for n < len(g.unconfirmed) && g.hasQuorum(g.Voters, g.unconfirmed[n].after) &&
		(len(g.Outgoing) == 0 || g.hasQuorum(g.Outgoing, g.unconfirmed[n].after)) {
		n++
	}
	if n > 0 {
		g.confirmed = append(g.confirmed, g.unconfirmed[:n]...)
		if g.unconfirmed = slices.Delete(g.unconfirmed, 0, n); len(g.unconfirmed) == 0 {
			t.removeUnconfirmed(g)
		}
	}
	if !g.Serving {
		return
	}
	for n = 0; n < len(g.confirmed) && g.confirmed[n].index <= g.Applied; n++ {
		t.finish(&g.confirmed[n], Result{Term: g.Term})
	}
	g.confirmed = slices.Delete(g.confirmed, 0, n)
}
