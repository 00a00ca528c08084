package readindex

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// ErrUnconfirmed ends a read at a follower if the leader did not confirm it. The read must be sent to the leader.
// It also ends a ReadAll that must be repeated for each group.
var ErrUnconfirmed = errors.New("the leader did not confirm a read at a follower")

// followedGroup is a group that another node leads.
type followedGroup struct {
	ReplicaState
	number uint64 // of the last request with a claim of this group
	claim  int    // its index in Request.Reads
}

// followerRead is a read of a group that another node leads.
type followerRead struct {
	tag   Tag
	group *followedGroup
	claim int // its index in Request.Reads, once asked
}

// LeaderState is what a leader answers to a claim in Request.Reads.
type LeaderState struct {
	// Commit is the index that a follower must have applied to serve the reads that began before the request. It is 0 if the leader
	// does not confirm the claim.
	Commit uint64
	Clock  int64 // the partition's clock, which this package only passes on
}

// Leader returns the node that leads a group of which this node has a follower, 0 if there is none.
func (t *Tracker) Leader(p ring.PartitionID) ring.NodeID {
	if g := t.followed[p]; g != nil {
		return g.Leader.Node()
	}
	return 0
}

// ReadAsFollower starts a read of a group that another node leads. It returns false if that leader cannot be asked now, or if
// both replicas together are no majority. The result is ErrUnconfirmed, or has the index that the engine must have applied.
func (t *Tracker) ReadAsFollower(p ring.PartitionID, tag Tag) bool {
	g := t.followed[p]
	if g == nil || !isMajority(&g.ReplicaState, g.Leader) {
		return false
	}
	to := t.peer(g.Leader.Node())
	if to.unreachable || to.slow && to.elapsed < to.timeout {
		return false
	}
	to.waiting = append(to.waiting, followerRead{tag: tag, group: g})
	t.pending++
	return true
}

// Late reports whether reads at this node's follower may fail only because the leader answers slowly: it can be asked, but has lately
// missed a timeout.
func (t *Tracker) Late(p ring.PartitionID) bool {
	g := t.followed[p]
	if g == nil {
		return false
	}
	to := t.peers[g.Leader.Node()]
	return to != nil && to.lateFor > 0 && !to.unreachable && isMajority(&g.ReplicaState, g.Leader)
}

// Confirm answers a follower's claim: that its replica knows no later term than the one in which this node may lead the group.
// If so, both replicas are a majority, and no other leader existed when the follower sent the claim.
func (t *Tracker) Confirm(c *Claim) LeaderState {
	g := t.groups[c.Group]
	if g == nil || !g.Serving || g.Term != c.Term || !isMajority(&g.ReplicaState, c.Replica) {
		return LeaderState{}
	}
	return LeaderState{Commit: g.Commit}
}

// isMajority reports whether the replica of s and another one are a majority of voters, in both halves of a joint configuration.
func isMajority(s *ReplicaState, other replica.ID) bool {
	return isPairOf(s.Voters, s.Replica, other) && (len(s.Outgoing) == 0 || isPairOf(s.Outgoing, s.Replica, other))
}

func isPairOf(voters []uint64, a, b replica.ID) bool {
	return len(voters) <= 3 && a != b && slices.Contains(voters, uint64(a)) && slices.Contains(voters, uint64(b))
}

// follow takes over the state of a replica that does not lead.
func (t *Tracker) follow(s *ReplicaState) {
	if s.Leader == 0 {
		t.unfollow(s.Group)
		return
	}
	g := t.followed[s.Group]
	if g == nil {
		g = &followedGroup{}
		t.followed[s.Group] = g
	}
	g.ReplicaState = *s
}

// unfollow ends the claims of a replica. Reads that are not in a request yet will fail.
func (t *Tracker) unfollow(p ring.PartitionID) {
	if g := t.followed[p]; g != nil {
		g.Leader = 0
		delete(t.followed, p)
	}
}

// claimReads moves the waiting reads of a peer to its next request. The claims have the present terms of the replicas: a claim
// about an earlier term would hide a vote.
func (t *Tracker) claimReads(p *peer) []Claim {
	if len(p.waiting) == 0 {
		return nil
	}
	claims := make([]Claim, 0, min(len(p.waiting), 32))
	for _, q := range p.waiting {
		g := q.group
		if g.Leader.Node() != p.id {
			t.endRead(&q, Result{Err: ErrUnconfirmed})
			continue
		}
		if g.number != p.number {
			g.number, g.claim = p.number, len(claims)
			claims = append(claims, Claim{Group: g.Group, Replica: g.Replica, Term: g.Term})
		}
		q.claim = g.claim
		p.asked = append(p.asked, q)
	}
	clear(p.waiting)
	p.waiting = p.waiting[:0]
	return claims
}

// endReads ends the reads that the response to the last request of a peer answers.
func (t *Tracker) endReads(p *peer, answers []LeaderState) {
	for i := range p.asked {
		q, e := &p.asked[i], Result{Err: ErrUnconfirmed}
		if q.claim < len(answers) && answers[q.claim].Commit > 0 {
			e = Result{Index: answers[q.claim].Commit, Clock: answers[q.claim].Clock}
		}
		t.endRead(q, e)
	}
	clear(p.asked)
	p.asked = p.asked[:0]
}

// failReads fails all reads for which a peer was or would be asked.
func (t *Tracker) failReads(p *peer) {
	t.endReads(p, nil)
	for i := range p.waiting {
		t.endRead(&p.waiting[i], Result{Err: ErrUnconfirmed})
	}
	clear(p.waiting)
	p.waiting = p.waiting[:0]
}

func (t *Tracker) endRead(q *followerRead, e Result) {
	e.Tag = q.tag
	t.effects.Results = append(t.effects.Results, e)
	t.pending--
}
