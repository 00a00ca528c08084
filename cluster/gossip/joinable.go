package gossip

import (
	"io"
	"log"
	"net"
	"slices"

	"github.com/hashicorp/memberlist"

	"github.com/ringkv/ringkv/internal/routine"
)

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
		if g.answered[m.name()] && m.Cluster != [16]byte{} {
			clusters[m.Cluster] = true
		}
	}
	return slices.DeleteFunc(members, func(m Member) bool { return !g.answered[m.name()] && !clusters[m.Cluster] })
}

// mustIdentify reports whether this node has to know who answers at addr.
func (g *Gossip) mustIdentify(addr string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.self.Cluster == [16]byte{} && slices.Contains(g.cfg.Join, addr)
}

// identify asks who is at addr, and exchanges the full state with each node that answers. It reports whether a live node has answered at
// all of its IP addresses before. An alias or a balancer is asked in every round, because another node may answer next. So is the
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
		names, err := g.askWho(at)
		if err == nil {
			g.noteAnswered(names)
		}
		if err == nil && !slices.Equal(names, []string{g.listCfg.Name}) {
			_, err = g.list.Join([]string{at})
		}
		if err != nil {
			g.logUnreachable(addr, err)
		}
	})
	return len(found) == 0
}

func (g *Gossip) noteAnswered(names []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, name := range names {
		g.answered[name] = true
	}
	routine.Signal(g.changed)
}

// askWho returns the name in memberlist of the node at an ip:port, or several names if that is not certain.
//
// The callbacks of g.list cannot tell an answer from a call of another node. So the question uses a memberlist of its own, which accepts no
// calls and has no members. The other node therefore learns nothing from it.
func (g *Gossip) askWho(at string) ([]string, error) {
	a := &answer{}
	cfg := *g.listCfg
	cfg.Transport, cfg.Logger = dialer{g.sockets}, log.New(io.Discard, "", 0)
	cfg.Delegate, cfg.Alive, cfg.Merge, cfg.Events, cfg.Conflict = a, a, a, nil, nil
	cfg.ProbeInterval, cfg.GossipInterval, cfg.PushPullInterval = 0, 0, 0
	list, err := memberlist.Create(&cfg)
	if err != nil {
		return nil, err
	}
	defer list.Shutdown() //nolint:errcheck // it always returns nil
	if _, err := list.Join([]string{at}); err != nil {
		return nil, err
	}
	return a.names(at), nil
}

// dialer is a transport that only dials.
type dialer struct{ memberlist.NodeAwareTransport }

func (dialer) PacketCh() <-chan *memberlist.Packet { return nil }
func (dialer) StreamCh() <-chan net.Conn           { return nil }
func (dialer) Shutdown() error                     { return nil }

// answer implements the callbacks of askWho's memberlist. It keeps what the other node has sent.
type answer struct {
	name  string // is empty if the node runs release 0.8.0 or an earlier one
	nodes []*memberlist.Node
}

func (*answer) NodeMeta(int) []byte                { return nil }
func (*answer) NotifyMsg([]byte)                   {}
func (*answer) GetBroadcasts(_, _ int) [][]byte    { return nil }
func (*answer) LocalState(bool) []byte             { return nil }
func (*answer) NotifyAlive(*memberlist.Node) error { return errForeign }

func (a *answer) MergeRemoteState(name []byte, _ bool) { a.name = string(name) }

func (a *answer) NotifyMerge(nodes []*memberlist.Node) error {
	a.nodes = nodes
	return nil
}

// names returns who has answered at an ip:port. A node that does not name itself is the one that advertises this address. Behind an alias
// it may be any node that it knows. It is then either a member of their cluster, or about to join it, as such a build does.
func (a *answer) names(at string) []string {
	if a.name != "" {
		return []string{a.name}
	}
	var known, advertisers []string
	for _, n := range a.nodes {
		if n.State == memberlist.StateDead || n.State == memberlist.StateLeft {
			continue
		}
		known = append(known, n.Name)
		if n.Address() == at {
			advertisers = append(advertisers, n.Name)
		}
	}
	if len(advertisers) > 0 {
		return advertisers
	}
	return known
}
