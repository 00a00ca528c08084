package gossip

import "slices"

// Members does not tell an empty node where it was sent. Any cluster that once used this node's address may dial it, and is listed too. So
// a node without a cluster asks who is at each address of Config.Join, and remembers the nodes that have answered.

// Joinable returns the Members with which this node may form a cluster, or through which it may join one. These are the nodes that have
// answered at an address of Config.Join while this node had no cluster, and the members of their clusters.
func (g *Gossip) Joinable() []Member {
	members := g.Members()
	g.mu.Lock()
	defer g.mu.Unlock()
	clusters := make(map[[16]byte]bool)
	for _, m := range members {
		if g.answered[m.name()] && m.hasCluster() {
			clusters[m.Cluster] = true
		}
	}
	return slices.DeleteFunc(members, func(m Member) bool { return !g.answered[m.name()] && !clusters[m.Cluster] })
}

func (m Meta) hasCluster() bool { return m.Cluster != [16]byte{} }

// mustIdentify reports whether this node has to know who answers at addr.
func (g *Gossip) mustIdentify(addr string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.self.hasCluster() && slices.Contains(g.cfg.Join, addr)
}

// identify asks who is at addr, and exchanges the full state with each node that answers. It reports whether every IP address of addr
// already has an identified, live node. An alias or a balancer is asked in every round, because another node may answer next. So is the
// address that this node advertises, until this node answers there: with a wrong Config.Advertise it is that of a member.
func (g *Gossip) identify(addr string) (known bool) {
	found, err := g.lookupAll(addr)
	if err != nil {
		g.logUnreachable(addr, err)
		return false
	}
	found = slices.DeleteFunc(found, func(at string) bool {
		return g.HasMember(func(m Member) bool { return m.Alive && m.Addr == at && g.answered[m.name()] })
	})
	g.forEach(found, func(at string) {
		who, err := g.askWho(at)
		g.noteAnswered(who)
		if len(who) > 0 && who[0].name() != g.listCfg.Name {
			err = g.exchangeWith(who[0], at)
		}
		if err != nil {
			g.logUnreachable(addr, err)
		}
	})
	return len(found) == 0
}

func (g *Gossip) noteAnswered(who []Member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range who {
		g.answered[m.name()] = true
	}
}
