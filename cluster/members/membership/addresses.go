package membership

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	addressPoll = 500 * time.Millisecond
	maxAsks     = 16 // members asked at a time
	// aloneWarnAfter is for how long a node may find no member before a warning, aloneWarnInterval the time between two warnings.
	aloneWarnAfter    = 5 * time.Second
	aloneWarnInterval = time.Minute
	joinRemedy        = "if the nodes have new addresses, start it with --join naming the gossip address of any other node"
)

// Addresses has the transport keep streams to all members.
//
// The members' addresses are in the committed cluster state. If so many members have moved that the metadata group has no
// leader, nobody can commit the new addresses. Then a node dials the addresses that gossip has, once the process there has said
// that it is that member; the stream's handshake confirms cluster and number. After an election every node commits its address
// (Incarnation.Begin). One correct gossip address is enough, from the cluster state or from --join.
//
// A node also dials the members that gossip has and its cluster state has not: they joined while it was away. Raft answers travel
// on the stream that the answering node dials. Without that stream this node could neither vote for such a member nor follow it,
// and so might never apply the state that names it.
type Addresses struct {
	proc       *local.Process
	router     *router.Router
	peers      *transport.Transport
	gossip     *gossip.Gossip
	duplicates *Duplicates

	metaLeader atomic.Uint32

	mu       sync.Mutex // guards what follows, and the order of calls of SetPeers
	gossiped map[ring.NodeID]gossipedAddr
}

// gossipedAddr is an address from gossip that is used until the committed one changes. That is "" for a member that this node's
// cluster state does not have yet.
type gossipedAddr struct{ peer, committed string }

// NewAddresses returns Addresses. Watch and SitOutQuarantine must run.
func NewAddresses(p *local.Process, r *router.Router, t *transport.Transport, g *gossip.Gossip, d *Duplicates) *Addresses {
	return &Addresses{proc: p, router: r, peers: t, gossip: g, duplicates: d, gossiped: make(map[ring.NodeID]gossipedAddr)}
}

// SetMetaLeader notes which node leads the metadata group, as this node's replica knows; 0: none.
func (a *Addresses) SetMetaLeader(id ring.NodeID) { a.metaLeader.Store(uint32(id)) }

// SitOutQuarantine dials the members when this node's quarantine is over. It returns at once if there is none.
func (a *Addresses) SitOutQuarantine() {
	if a.duplicates.watchQuarantine(a.gossip) {
		a.DialMembers()
	}
}

// DialMembers has the transport dial all members, once this node may vote.
func (a *Addresses) DialMembers() {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.router.State()
	if s == nil || a.duplicates.Quarantined() {
		return
	}
	addrs := make(map[ring.NodeID]string)
	for _, m := range s.Present() {
		addrs[m.ID] = m.Peer
	}
	for id, g := range a.gossiped {
		if committed, present := addrs[id]; id > s.LastNode || present && g.committed == committed {
			addrs[id] = g.peer
		} else {
			delete(a.gossiped, id)
		}
	}
	a.peers.SetPeers(addrs)
}

// dialGossiped has the transport dial the members that gossip has, for a node that stopped after it was admitted and before it
// had any cluster state.
func (a *Addresses) dialGossiped() {
	if a.duplicates.Quarantined() {
		return
	}
	addrs := make(map[ring.NodeID]string)
	for _, m := range a.gossip.Members() {
		if m.Node != 0 && m.Peer != "" {
			addrs[m.Node] = m.Peer
		}
	}
	a.peers.SetPeers(addrs)
}

// GossipAddrs are the committed gossip addresses of the members other than self. s may be nil.
func GossipAddrs(s *meta.State, self ring.NodeID) []string {
	if s == nil {
		return nil
	}
	var out []string
	for _, m := range s.Present() {
		if m.ID != self {
			out = append(out, m.Gossip)
		}
	}
	return out
}

// Watch follows members that join or move, until the node stops. If no member is found, it logs what helps, and the addresses in join.
// It stops a node that fails CheckJoin, unless the node has had other members since its start: a removal must not stop the last node.
func (a *Addresses) Watch(join []string) {
	found, alone := time.Now(), true
	for range routine.Ticks(a.proc.Context(), addressPoll) {
		s := a.router.State()
		alone = alone && (s == nil || len(s.Present()) == 1)
		if err := CheckJoin(a.proc, s, a.gossip); err != nil && alone {
			a.proc.Fail(err)
			return
		}
		if !a.proc.IsMember() || s != nil && len(s.Present()) == 1 || findsMembers(a.proc.Identity(), a.gossip) {
			found = time.Now()
		}
		if time.Since(found) > aloneWarnAfter {
			a.proc.Logger.Warn("this node finds no other member: "+joinRemedy, "join", join, "known", GossipAddrs(s, a.proc.ID()))
			found = time.Now().Add(aloneWarnInterval - aloneWarnAfter)
		}
		if s != nil && !a.duplicates.Quarantined() {
			a.followMoves(s)
		}
	}
}

// followMoves dials the members that are newer than s. It also dials members without a stream at the addresses that gossip has,
// unless this node hears the leader of the metadata group, which sends it the committed addresses.
func (a *Addresses) followMoves(s *meta.State) {
	peers := make(map[ring.NodeID]transport.PeerStatus)
	for _, p := range a.peers.Peers() {
		peers[p.ID] = p
	}
	dropped := a.dropUnreachable(peers)
	id, heard := a.proc.Identity(), a.gossip.Members()
	moves := findNewMembers(id, s, heard, peers)
	if leader := ring.NodeID(a.metaLeader.Load()); leader == 0 || leader != a.proc.ID() && !peers[leader].Connected {
		moves = append(moves, findMoves(id, s, heard, peers)...)
	}
	if a.confirmMoves(moves) || dropped {
		a.DialMembers()
	}
}

// dropUnreachable forgets addresses from gossip at which nobody answers any more.
func (a *Addresses) dropUnreachable(peers map[ring.NodeID]transport.PeerStatus) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := len(a.gossiped)
	maps.DeleteFunc(a.gossiped, func(id ring.NodeID, _ gossipedAddr) bool { return isSilent(peers[id]) })
	return len(a.gossiped) != before
}

// move is a member that gossip has at another address than the one that is dialed.
type move struct {
	member meta.Node
	to     string
}

// findMoves returns the members without a stream that seem to have moved. id is this node.
func findMoves(id *datadir.Identity, s *meta.State, heard []gossip.Member, peers map[ring.NodeID]transport.PeerStatus) []move {
	var moves []move
	for _, g := range heard {
		m, ok := s.Node(g.Node)
		if ok && isOtherMember(id, &g) && g.UUID == GossipUUID(m.UUID) && !peers[m.ID].Connected && peers[m.ID].Addr != g.Peer {
			moves = append(moves, move{m, g.Peer})
		}
	}
	return moves
}

// findNewMembers returns the members that joined after s and are not dialed where gossip has them. id is this node.
func findNewMembers(id *datadir.Identity, s *meta.State, heard []gossip.Member, peers map[ring.NodeID]transport.PeerStatus) []move {
	var moves []move
	for _, g := range heard {
		if p := peers[g.Node]; g.Node > s.LastNode && isOtherMember(id, &g) && !p.Connected && p.Addr != g.Peer {
			moves = append(moves, move{meta.Node{ID: g.Node, UUID: uuid.UUID(g.UUID).String()}, g.Peer})
		}
	}
	return moves
}

// confirmMoves asks who is at the new addresses and notes those where the right member is and may vote. It reports whether
// there are any.
func (a *Addresses) confirmMoves(moves []move) bool {
	var asks errgroup.Group
	asks.SetLimit(maxAsks)
	var confirmed atomic.Bool
	for _, m := range moves {
		asks.Go(func() error {
			who, err := a.duplicates.ask(a.proc.Context(), m.to)
			if err != nil || who.UUID != m.member.UUID || who.Waits {
				return nil // the next poll asks again
			}
			a.mu.Lock()
			defer a.mu.Unlock()
			a.gossiped[m.member.ID] = gossipedAddr{peer: m.to, committed: m.member.Peer}
			confirmed.Store(true)
			return nil
		})
	}
	_ = asks.Wait() // no ask returns an error
	return confirmed.Load()
}
