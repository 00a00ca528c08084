package gossip

import (
	"io"
	"log"
	"net"

	"github.com/hashicorp/memberlist"
)

// askWho returns the node at an ip:port, or several if it is not certain which of them has answered.
//
// The callbacks of g.list cannot tell an answer from a call of another node. So the question uses a memberlist of its own, which accepts no
// calls and has no members. The other node therefore learns nothing from it.
func (g *Gossip) askWho(at string) ([]Member, error) {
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
	return a.who(at), nil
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

// who returns the nodes that may have answered at an ip:port. Nodes from 0.9.0 on send their name. For an older node it returns the first
// of these sets that is not empty: the nodes that advertise the address, the members that it knows, and the empty nodes that it knows.
func (a *answer) who(at string) []Member {
	var advertisers, members, empty []Member
	for _, n := range a.nodes {
		meta, err := decodeMeta(n.Meta)
		m := Member{Meta: meta, Addr: n.Address(), Alive: true}
		switch {
		case err != nil:
		case n.Name == a.name:
			return []Member{m}
		case a.name != "" || n.State == memberlist.StateDead || n.State == memberlist.StateLeft:
		case m.Addr == at:
			advertisers = append(advertisers, m)
		case m.hasCluster():
			members = append(members, m)
		default:
			empty = append(empty, m)
		}
	}
	switch {
	case len(advertisers) > 0:
		return advertisers
	case len(members) > 0:
		return members
	}
	return empty
}

// exchangeWith exchanges the full state with a node that has answered at an ip:port. It tries the node's own address first, because a
// balancer would pass the next connection to another node.
func (g *Gossip) exchangeWith(m Member, at string) error {
	if m.Addr != at && g.exchange(m.Addr) == nil && g.HasMember(func(known Member) bool { return known.Alive && known.UUID == m.UUID }) {
		return nil
	}
	return g.exchange(at)
}
