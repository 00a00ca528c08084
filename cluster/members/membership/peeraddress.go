package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/replication/meta"
)

// Each node needs a peer address of its own: streams and snapshots that reach another node are refused. These checks run before a change
// of the cluster state is proposed. The address of a dead member is free.

// errAddressTaken is returned for a node whose peer address belongs to a member that is alive, or leads to another node.
var errAddressTaken = errors.New("peer address is taken")

const advertiseRemedy = "give each node its own --advertise (RINGKV_ADVERTISE), under which the other nodes reach it"

func addressTaken(peer, holder string) error {
	return fmt.Errorf("%w: %s leads to node %q, which is alive; %s", errAddressTaken, peer, holder, advertiseRemedy)
}

// checkAddressFree refuses a new node if s has its peer address for a member that may run. It does not refuse members, which may have
// swapped their addresses. meta.State.Admit judges the member with the node's name.
func (l *Liveness) checkAddressFree(s *meta.State, a meta.JoinRequest) error {
	if _, known := s.Member(a.UUID); known {
		return nil
	}
	for _, m := range s.Present() {
		if m.Peer != a.Peer || m.Name == a.Name {
			continue
		}
		// Streams to a shared address may all reach the wrong node. Then only gossip shows that m runs, unless the new node has its gossip
		// address too. Connected covers a member that was admitted so recently that gossip does not have it.
		gossips := func(g gossip.Member) bool { return g.Alive && g.UUID == GossipUUID(m.UUID) && g.Addr != a.Gossip }
		if l.Connected(m.ID) || l.runs(m.ID) || l.gossip.HasMember(gossips) {
			return addressTaken(a.Peer, m.Name)
		}
	}
	return nil
}

// checkWhoAnswers refuses a member if another one answers at its new peer address. That one may be known under another address: for
// example, 127.0.0.1 leads to whoever dials it. No answer is fine.
func (d *Duplicates) checkWhoAnswers(ctx context.Context, s *meta.State, a meta.JoinRequest) error {
	who, _ := d.ask(ctx, a.Peer) // after an error it is no member
	if m, ok := s.Member(who.UUID); ok && m.UUID != a.UUID && m.State != meta.Left {
		return addressTaken(a.Peer, m.Name)
	}
	return nil
}

// warnOfSharedAddress logs a member that runs with this node's peer address. An older build has admitted it, or one of the two was down
// when the other took the address.
func (c *Controller) warnOfSharedAddress() {
	peer := c.Request().Peer
	for _, m := range c.Gossip.Members() {
		if m.Peer == peer && isOtherMember(c.Process.Identity(), &m) {
			c.Process.Logger.Warn("another member has this node's peer address: "+advertiseRemedy, "node", m.Name, "addr", peer)
			return
		}
	}
}
