package membership

import (
	"testing"
	"uuid"

	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
)

// Only another live member of this cluster with the right UUID, without a stream, has moved.
func TestFindMoves(t *testing.T) {
	cluster, other, two := uuid.New().String(), uuid.New().String(), uuid.New().String()
	self := datadir.Identity{UUID: uuid.New().String(), ClusterID: cluster, Node: 1}
	state := &meta.State{ClusterID: cluster, Nodes: []meta.Node{{ID: 1, UUID: self.UUID, Peer: "one"}, {ID: 2, UUID: two, Peer: "old"}}}
	for name, c := range map[string]struct {
		change func(g *gossip.Member, p *transport.PeerStatus)
		moved  bool
	}{
		"moved":              {func(*gossip.Member, *transport.PeerStatus) {}, true},
		"dead":               {func(g *gossip.Member, _ *transport.PeerStatus) { g.Alive = false }, false},
		"of another cluster": {func(g *gossip.Member, _ *transport.PeerStatus) { g.Cluster = GossipUUID(other) }, false},
		"with another UUID":  {func(g *gossip.Member, _ *transport.PeerStatus) { g.UUID = GossipUUID(other) }, false},
		"of no number":       {func(g *gossip.Member, _ *transport.PeerStatus) { g.Node = 0 }, false},
		"unknown":            {func(g *gossip.Member, _ *transport.PeerStatus) { g.Node = 3 }, false},
		"this node":          {func(g *gossip.Member, _ *transport.PeerStatus) { g.Node, g.UUID = 1, GossipUUID(self.UUID) }, false},
		"connected":          {func(_ *gossip.Member, p *transport.PeerStatus) { p.Connected = true }, false},
		"dialed there":       {func(_ *gossip.Member, p *transport.PeerStatus) { p.Addr = "new" }, false},
	} {
		g := gossip.Member{Alive: true, Meta: gossip.Meta{Cluster: GossipUUID(cluster), UUID: GossipUUID(two), Node: 2, Peer: "new"}}
		p := transport.PeerStatus{ID: 2, Addr: "old"}
		c.change(&g, &p)
		moves := findMoves(&self, state, []gossip.Member{g}, map[ring.NodeID]transport.PeerStatus{2: p})
		if c.moved != (len(moves) == 1 && moves[0].to == "new") || !c.moved && len(moves) > 0 {
			t.Errorf("a member that is %s: %+v", name, moves)
		}
	}
}
