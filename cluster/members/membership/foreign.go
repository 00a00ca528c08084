package membership

import (
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/replication/meta"
)

// CheckJoin returns an error if this node is the only member in s, and its --join leads to another cluster. Such a node was meant to be a
// member there, so clients get its address, and their writes would go to the wrong cluster. s may be nil.
//
// A node with other members does not stop for that reason, nor does one that another cluster contacts. An address of a former member does
// not count: --join may stay while a cluster shrinks, and the removed machines may serve another one.
func CheckJoin(p *local.Process, s *meta.State, g *gossip.Gossip) error {
	foreign := g.ForeignJoins()
	if len(foreign) == 0 || s == nil || findsMembers(p.Identity(), g) { // s may be outdated
		return nil
	}
	if present := s.Present(); len(present) != 1 || present[0].ID != p.ID() {
		return nil
	}
	for _, addr := range slices.Sorted(maps.Keys(foreign)) {
		former := func(m meta.Node) bool {
			return m.State == meta.Left && (m.Gossip == foreign[addr] || namedGossip(m) == addr)
		}
		if !slices.ContainsFunc(s.Nodes, former) {
			return fmt.Errorf("refused the gossip of another cluster; a node joins only with an empty data directory: --join %s leads to "+
				"that cluster, but data directory %s holds a cluster of its own. Its keys are intact: to serve or export them, start this "+
				"node without --join. To join, move the directory away", addr, p.DataDir)
		}
	}
	return nil
}

// namedGossip returns a member's gossip address with the host that it advertises. Node.Gossip has an IP address, which may change.
func namedGossip(m meta.Node) string {
	host, _, _ := net.SplitHostPort(m.Peer) // an invalid address matches none
	_, port, _ := net.SplitHostPort(m.Gossip)
	return net.JoinHostPort(host, port)
}
