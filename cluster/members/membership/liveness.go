// Package membership decides who belongs to the cluster, as far as one node takes part in that: it joins, admits others, finds their
// addresses, guards this node's identity against copies, and changes members, replicas and the feature level for operators.
//
// It stores nothing itself: every decision is a compare-and-set in the metadata group (ClusterState). Each part is built from parts that
// exist already, in the order of cluster/DESIGN.md.
package membership

import (
	"time"
	"uuid"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
)

// silence is for how long there must be no stream to a node before it counts as gone although gossip has not noticed.
const silence = 3 * time.Second

// Liveness says which members seem to run. Its answers are hints.
type Liveness struct {
	proc   *local.Process
	router *router.Router
	peers  *transport.Transport
	gossip *gossip.Gossip
}

// NewLiveness returns a Liveness.
func NewLiveness(p *local.Process, r *router.Router, t *transport.Transport, g *gossip.Gossip) *Liveness {
	return &Liveness{p, r, t, g}
}

// Connected reports whether this node has a stream to a peer, or had one in the last 3 s. It is true for this node and for nodes
// that are no peers.
func (l *Liveness) Connected(id ring.NodeID) bool {
	p, isPeer := l.peers.Peer(id)
	return !isPeer || !isSilent(p)
}

func isSilent(p transport.PeerStatus) bool { return !p.Connected && time.Since(p.Since) > silence }

// Alive reports whether a member seems alive: gossip says so, and this node has a stream to it, or had one in the last 3 s, or
// another node reaches it.
func (l *Liveness) Alive(id ring.NodeID) bool {
	if id == l.proc.ID() {
		return true
	}
	if !l.Connected(id) && l.router.RelayTo(id) == 0 {
		return false
	}
	return l.gossip.HasMember(func(g gossip.Member) bool { return g.Alive && l.isMember(&g, id) })
}

// isMember reports whether g is the member id. Gossip spreads the number of a new member later than its streams open, so until then the
// UUID decides.
func (l *Liveness) isMember(g *gossip.Member, id ring.NodeID) bool {
	s := l.router.State()
	if g.Node != 0 || s == nil {
		return g.Node == id
	}
	n, ok := s.Node(id)
	return ok && GossipUUID(n.UUID) == g.UUID
}

// runs reports whether a member may be running. Gossip alone can be wrong about that, for example if it loses packets.
func (l *Liveness) runs(id ring.NodeID) bool { return l.Alive(id) || l.router.Reaches(id) }

// heardSecurity returns what the nodes that gossip sees alive say about their security.
func (l *Liveness) heardSecurity() map[ring.NodeID]string {
	heard := make(map[ring.NodeID]string)
	for _, member := range l.gossip.Members() {
		if member.Alive {
			heard[member.Node] = member.Security
		}
	}
	return heard
}

// findsMembers reports whether another member of the cluster of id is alive, as far as gossip knows.
func findsMembers(id *datadir.Identity, g *gossip.Gossip) bool {
	return g.HasMember(func(m gossip.Member) bool { return isOtherMember(id, &m) })
}

// isOtherMember reports whether m is alive and another member of the cluster of id.
func isOtherMember(id *datadir.Identity, m *gossip.Member) bool {
	return m.Alive && m.Node != 0 && m.Node != id.Node && m.Cluster == GossipUUID(id.ClusterID)
}

// GossipUUID returns a UUID as gossip has it. An empty or malformed one is zero, which matches no cluster and no node.
func GossipUUID(s string) [16]byte {
	id, err := uuid.Parse(s)
	if err != nil {
		return [16]byte{}
	}
	return id
}
