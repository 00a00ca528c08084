package gossip

import (
	"maps"
	"slices"

	"github.com/hashicorp/memberlist"
)

// maxDuplicates limits the addresses that DuplicateAddrs returns.
const maxDuplicates = 16

// DuplicateAddrs returns, and then forgets, peer addresses that other members gossip for this node's UUID, without this node's own
// address. Such an address belongs to a second process with this UUID, or to this node's previous process whose end the other
// members have not detected yet.
func (g *Gossip) DuplicateAddrs() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	addrs := slices.Sorted(maps.Keys(g.duplicates))
	clear(g.duplicates)
	return addrs
}

// Exchange exchanges the full state with every live member and returns when that is done. An unreachable member takes a
// StreamTimeout. Without Exchange, gossip spreads the same information later.
func (g *Gossip) Exchange() {
	var addrs []string
	for _, m := range g.Members() {
		if m.Alive && m.Addr != g.Addr() {
			addrs = append(addrs, m.Addr)
		}
	}
	g.forEach(addrs, func(addr string) { g.join(addr, g.exchange) })
}

// NotifyConflict is called for a node that is gossiped with two addresses.
func (d delegate) NotifyConflict(_, other *memberlist.Node) {
	meta, err := decodeMeta(other.Meta)
	if err != nil {
		return
	}
	g := d.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if meta.UUID == g.self.UUID && meta.Peer != g.self.Peer && len(g.duplicates) < maxDuplicates {
		g.duplicates[meta.Peer] = true
	}
}
