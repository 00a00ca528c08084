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
func (g *Gossip) askWho(at string) ([]Meta, error) {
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

// who returns the node that has answered at an ip:port. One that does not name itself is the one that advertises this address. Behind an
// alias it may be any node that it knows. It is then either a member of their cluster, or about to join it, as such a build does.
func (a *answer) who(at string) []Meta {
	var known, advertisers []Meta
	for _, n := range a.nodes {
		m, err := decodeMeta(n.Meta)
		switch {
		case err != nil:
		case n.Name == a.name:
			return []Meta{m}
		case a.name != "" || n.State == memberlist.StateDead || n.State == memberlist.StateLeft:
		case n.Address() == at:
			advertisers = append(advertisers, m)
		default:
			known = append(known, m)
		}
	}
	if len(advertisers) > 0 {
		return advertisers
	}
	return known
}
