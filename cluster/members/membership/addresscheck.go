package membership

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/jobs"
)

// An address that several machines share leads to any of them, also to the right one. So a check asks at every IP address of a name. It
// opens several connections to each, and a wrong answer counts for longer than the time between two checks.
const (
	checkConnections   = 3
	checkInterval      = 2 * time.Second
	wrongAnswerExpires = 10 * time.Second
)

// AddressCheck finds peer addresses that lead to another node than the one that advertises them. Such a node is not admitted. If it is a
// member already, health names it. An address at which nobody answers does not count: the network may be at fault.
type AddressCheck struct {
	proc       *local.Process
	router     *router.Router
	peers      *transport.Transport
	gossip     *gossip.Gossip
	duplicates *Duplicates
	lookup     LookupHost

	mu    sync.Mutex           // guards wrong
	wrong map[answer]time.Time // when it was last given instead of the expected one
}

// answer says which node has answered at a peer address.
type answer struct{ addr, uuid string }

// LookupHost returns the IP addresses of a host, as net.Resolver does.
type LookupHost func(ctx context.Context, host string) ([]string, error)

// NewAddressCheck returns an AddressCheck. Watch must run.
func NewAddressCheck(p *local.Process, r *router.Router, t *transport.Transport, g *gossip.Gossip, d *Duplicates, l LookupHost) *AddressCheck {
	return &AddressCheck{proc: p, router: r, peers: t, gossip: g, duplicates: d, lookup: l, wrong: make(map[answer]time.Time)}
}

// check asks who is at the address of the node with a UUID, and records the answers of other nodes.
func (c *AddressCheck) check(ctx context.Context, addr, uuid string) {
	targets := c.resolve(ctx, addr)
	router.FanOut(checkConnections*len(targets), func(i int) {
		// A kept connection would give the same answer again, and would take the next snapshot to that node.
		who, err := c.duplicates.askOver(ctx, targets[i%len(targets)], closeConnection)
		if err != nil || who.UUID == "" || who.UUID == uuid {
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.wrong[answer{addr, who.UUID}] = time.Now()
	})
}

// resolve returns the ip:port addresses for addr, or addr itself if they are not known.
func (c *AddressCheck) resolve(ctx context.Context, addr string) []string {
	ctx, cancel := context.WithTimeout(ctx, selfTimeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(addr) // an invalid address has no host, so the lookup fails
	found, err := c.lookup(ctx, host)
	if err != nil {
		return []string{addr}
	}
	for i, ip := range found {
		found[i] = net.JoinHostPort(ip, port)
	}
	return found
}

// othersAt returns the UUIDs of the nodes that have lately answered at the address of the node with a UUID, sorted.
func (c *AddressCheck) othersAt(addr, uuid string) (others []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for a := range c.wrong {
		if a.addr == addr && a.uuid != uuid {
			others = append(others, a.uuid)
		}
	}
	slices.Sort(others)
	return others
}

// checkNewNode returns an error if the address of a node that asks to join leads to another node. isMember says whether that is a member.
func (c *AddressCheck) checkNewNode(ctx context.Context, s *meta.State, a meta.JoinRequest) (isMember bool, err error) {
	c.check(ctx, a.Peer, a.UUID)
	others := c.othersAt(a.Peer, a.UUID)
	for _, uuid := range others {
		if m, ok := s.Member(uuid); ok && m.State != meta.Left {
			return true, addressTaken(a.Peer, m.Name)
		}
	}
	if len(others) > 0 {
		return false, fmt.Errorf("%w: %s leads to node %q instead of this one; %s", errAddressTaken, a.Peer, c.nameOf(s, others[0]), advertiseRemedy)
	}
	return false, nil
}

// nameOf returns the name of the node with a UUID, or the UUID if the name is not known.
func (c *AddressCheck) nameOf(s *meta.State, uuid string) string {
	if m, ok := s.Member(uuid); ok {
		return m.Name
	}
	for _, g := range c.gossip.Members() {
		if g.UUID == GossipUUID(uuid) {
			return g.Name
		}
	}
	return uuid
}

// Watch checks the addresses of suspect members, until the node stops.
func (c *AddressCheck) Watch() {
	for range routine.Ticks(c.proc.Context(), checkInterval) {
		suspects := c.suspects()
		router.FanOut(len(suspects), func(i int) { c.check(c.proc.Context(), suspects[i].Peer, suspects[i].UUID) })
		c.expire(suspects)
	}
}

// suspects returns the members that have a stream to this node, while this node has none to them, a snapshot to them has failed, or gossip
// has another node with their address. A healthy cluster has none, and a member that is down is none: its address is free.
func (c *AddressCheck) suspects() (suspects []meta.Node) {
	s := c.router.State()
	if s == nil {
		return nil
	}
	advertisers := make(map[string][][16]byte)
	for _, g := range c.gossip.Members() {
		if g.Alive || time.Since(g.Since) < wrongAnswerExpires { // nodes with one gossip address keep seeming dead
			advertisers[g.Peer] = append(advertisers[g.Peer], g.UUID)
		}
	}
	failed := c.proc.Jobs.FailedPeer(jobs.Copy)
	for _, m := range s.Present() {
		shared := slices.ContainsFunc(advertisers[m.Peer], func(uuid [16]byte) bool { return uuid != GossipUUID(m.UUID) })
		if c.peers.HasStreamFrom(m.ID) && (shared || m.ID == failed || !c.peers.Connected(m.ID)) {
			suspects = append(suspects, m)
		}
	}
	return suspects
}

// expire forgets old answers, unless their address still does not lead to its member. The node that has answered there may have stopped.
func (c *AddressCheck) expire(suspects []meta.Node) {
	unreached := make(map[string]bool)
	for _, m := range suspects {
		unreached[m.Peer] = !c.peers.Connected(m.ID)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.wrong, func(a answer, at time.Time) bool { return time.Since(at) > wrongAnswerExpires && !unreached[a.addr] })
}

// Wrong returns the running members at whose addresses another node has answered.
func (c *AddressCheck) Wrong() (wrong []health.WrongAddress) {
	s := c.router.State()
	if s == nil {
		return nil
	}
	for _, m := range s.Present() {
		if others := c.othersAt(m.Peer, m.UUID); len(others) > 0 && c.peers.HasStreamFrom(m.ID) {
			wrong = append(wrong, health.WrongAddress{Member: m.Name, Addr: m.Peer, Other: c.nameOf(s, others[0])})
		}
	}
	return wrong
}
