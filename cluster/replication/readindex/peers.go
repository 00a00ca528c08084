package readindex

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// peer is another node that can confirm leaderships, and leads groups that this node reads as a follower.
type peer struct {
	id       ring.NodeID
	number   uint64 // of the last request
	claims   []Claim
	awaiting bool // the response
	elapsed  int  // ticks since the last request
	timeout  int  // in ticks

	roundTrip time.Duration // see SetRoundTrips
	travel    int           // the same in whole ticks

	askLast      bool        // see AskLast
	slow         bool        // the last request was not answered in time: other nodes are preferred
	slowTicks    int         // since it became slow
	lateFor      int         // ticks for which it still counts as late, see Late
	unreachable  bool        // the last request could not be sent: not asked again before the next tick
	lastResponse uint64      // number of its latest response
	version      TermVersion // in its latest response

	waiting []followerRead // reads for the next request
	asked   []followerRead // reads in the last request
}

// Limits of the timeout of a request, in ticks. It adapts to the response times of the node. After slowAfter ticks, others are
// asked in any case. The node's round trip is added to minTimeout and slowAfter.
const (
	minTimeout = 2
	slowAfter  = 16
	maxTimeout = 256
	lateTicks  = 50
)

// SendRequests adds the requests that unconfirmed reads need to the effects. Each node has at most one request in flight, so
// later reads share the next one. The owner calls it after adding reads and after responses, failures and ticks.
func (t *Tracker) SendRequests() {
	for _, p := range t.allPeers {
		if len(p.waiting) > 0 && !p.awaiting {
			t.targets = append(t.targets, p)
		}
	}
	t.selectWitnesses()
	for _, g := range t.unconfirmed {
		t.selectVoters(g, g.Voters)
		t.selectVoters(g, g.Outgoing)
	}
	for _, p := range t.targets {
		t.addRequest(p)
	}
	t.targets = t.targets[:0]
}

// selectVoters selects the nodes to ask about a group: as few as make a majority of voters, the nearest ones, and the same ones for
// all groups if possible. Among near nodes, those that get a request anyway come first. Nodes that did not answer in time do not count for
// the majority, but are all asked if the others do not suffice.
func (t *Tracker) selectVoters(g *ledGroup, voters []uint64) {
	need := len(voters)/2 + 1
	if slices.Contains(voters, uint64(g.Replica)) {
		need--
	}
	last, near := g.unconfirmed[len(g.unconfirmed)-1].after, t.nearLimit(g, voters, need)
	for _, rank := range [...]rank{targeted, prompt, distant, reserve, silent} {
		for _, id := range g.otherVoters {
			if need <= 0 {
				return
			}
			v, p := g.findAck(id), t.peer(id.Node())
			if t.rank(p, last, near) != rank || !slices.Contains(voters, uint64(id)) || v != nil && v.denied {
				continue
			}
			answered := v != nil && v.number > last
			if !answered && !p.awaiting && !p.unreachable && !slices.Contains(t.targets, p) {
				t.targets = append(t.targets, p)
			}
			if answered || rank != silent {
				need--
			}
		}
	}
}

// rank is the order in which nodes are asked.
type rank uint8

const (
	targeted rank = iota // it gets or has a request that covers the reads
	prompt               // it answered in time
	distant              // it did too, but nearer nodes are a majority
	reserve              // it answered in time, but is known to lose messages
	silent
)

// AskLast names the nodes that are asked only if the others do not suffice or do not answer in time.
func (t *Tracker) AskLast(nodes []ring.NodeID) {
	t.cover = nil
	for _, p := range t.allPeers {
		p.askLast = false
	}
	for _, id := range nodes {
		t.peer(id).askLast = true
	}
}

// rank returns the rank of a node for reads that began after request number last. near is the nearLimit of their group.
func (t *Tracker) rank(p *peer, last uint64, near time.Duration) rank {
	switch {
	case p.slow:
		return silent
	case p.askLast:
		return reserve
	case p.roundTrip > near:
		return distant
	case p.awaiting && p.number > last, slices.Contains(t.targets, p):
		return targeted
	}
	return prompt
}

func (t *Tracker) peer(id ring.NodeID) *peer {
	p := t.peers[id]
	if p == nil {
		p = &peer{id: id, timeout: minTimeout}
		t.peers[id] = p
		t.allPeers = append(t.allPeers, p)
	}
	return p
}

// addRequest creates a request to a node for all unconfirmed reads, and for those of the groups that it leads.
func (t *Tracker) addRequest(p *peer) {
	t.lastNumber++
	p.number, p.claims, p.awaiting, p.elapsed = t.lastNumber, nil, true, 0
	for _, g := range t.unconfirmed {
		for _, id := range g.otherVoters {
			if id.Node() == p.id && !g.isCurrent(id, p) {
				p.claims = append(p.claims, Claim{Group: g.Group, Replica: id, Term: g.Term})
			}
		}
	}
	q := Request{Number: p.number, Claims: p.claims, Reads: t.claimReads(p)}
	t.effects.Requests = append(t.effects.Requests, OutgoingRequest{To: p.id, Request: q})
}

// HandleResponse processes a response. Responses may be late, duplicated or out of order.
func (t *Tracker) HandleResponse(from ring.NodeID, resp *Response) {
	p := t.peers[from]
	if p == nil || resp.Number > t.lastNumber {
		return
	}
	if resp.Number == p.number {
		t.checkClaims(p, resp)
		t.endReads(p, resp.Reads)
	}
	if resp.Number > p.lastResponse {
		p.lastResponse, p.version = resp.Number, resp.Version
	}
	for i := len(t.unconfirmed) - 1; i >= 0; i-- { // complete removes groups
		if g := t.unconfirmed[i]; g.recordAcks(from, resp) {
			t.complete(g)
		}
	}
	t.completeJoint()
}

// checkClaims processes the response to the last request of a node.
func (t *Tracker) checkClaims(p *peer, resp *Response) {
	if p.awaiting {
		p.timeout = min(max(minTimeout+p.travel, 2*p.elapsed), maxTimeout)
	}
	if len(p.claims) > 0 || p.stalled() || p.slow && t.uneven { // it may cover more groups now, or replace a distant node
		t.cover = nil
	}
	p.awaiting, p.slow, p.slowTicks, p.unreachable = false, false, 0, false
	for i, c := range p.claims {
		g := t.groups[c.Group]
		if g == nil || g.Term != c.Term {
			continue
		}
		v := g.ackOf(c.Replica)
		if v.denied = slices.Contains(resp.Denied, i); !v.denied {
			v.valid, v.version = true, resp.Version
		}
	}
}

// RequestFailed reports that a request will have no response. The node is not asked again before the next tick.
func (t *Tracker) RequestFailed(to ring.NodeID, number uint64) {
	if p := t.peers[to]; p != nil && p.number == number {
		p.awaiting, p.slow, p.slowTicks, p.unreachable = false, true, maxSlowTicks, true
		t.failReads(p)
		t.completeJoint()
	}
}

// Tick advances the clock of timeouts. After a timeout other nodes are asked.
func (t *Tracker) Tick() {
	for _, p := range t.allPeers {
		p.unreachable = false
		p.elapsed, p.lateFor = p.elapsed+1, max(p.lateFor-1, 0)
		if p.awaiting && p.elapsed >= min(p.timeout, slowAfter+p.travel) {
			p.slow, p.lateFor = true, lateTicks
			t.failReads(p)
		}
		if p.slow {
			p.slowTicks++
		}
		if p.awaiting && p.elapsed >= p.timeout {
			p.awaiting, p.timeout = false, min(2*p.timeout, maxTimeout)
		}
	}
	t.completeJoint()
	for _, g := range t.unconfirmed {
		for i := range g.acks {
			g.acks[i].denied = false
		}
	}
}
