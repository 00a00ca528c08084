package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/cluster/gossip"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/transport"
	"github.com/ringkv/ringkv/internal/tier"
	"github.com/ringkv/ringkv/ring"
)

// The polls of a quarantine, one letter each: "." found no other member, "c" found one, "2" found a second process as well.
func TestClearance(t *testing.T) {
	for _, c := range []struct {
		polls            string
		single           bool
		mayLead, mayVote bool
	}{
		{polls: "ccccc"},
		{polls: "cccccc", mayLead: true, mayVote: true},
		{polls: "......", mayLead: true},
		{polls: "......ccccc", mayLead: true},
		{polls: "......cccccc", mayLead: true, mayVote: true},
		{polls: "ccc.ccccc", mayLead: true},
		{polls: "ccccc2ccccc"},
		{polls: "ccccc2cccccc", mayLead: true, mayVote: true},
		{polls: "cccccccccccc2"},
		{polls: ".....", single: true},
		{polls: "......", single: true, mayLead: true, mayVote: true},
		{polls: ".....2.....", single: true},
	} {
		rules := clearance{single: c.single}
		for _, p := range c.polls {
			rules.poll(p == '2', p != '.')
		}
		if rules.mayLead() != c.mayLead || rules.mayVote() != c.mayVote {
			t.Errorf("%q, single %t: may lead %t, vote %t", c.polls, c.single, rules.mayLead(), rules.mayVote())
		}
	}
}

// Only another live member of this cluster with the right UUID, without a stream, has moved.
func TestFindMoves(t *testing.T) {
	cluster, other, two := uuid.NewString(), uuid.NewString(), uuid.NewString()
	self := datadir.Identity{UUID: uuid.NewString(), ClusterID: cluster, Node: 1}
	state := &meta.State{ClusterID: cluster, Nodes: []meta.Node{{ID: 1, UUID: self.UUID, Peer: "one"}, {ID: 2, UUID: two, Peer: "old"}}}
	for name, c := range map[string]struct {
		change func(g *gossip.Member, p *transport.PeerStatus)
		moved  bool
	}{
		"moved":              {func(*gossip.Member, *transport.PeerStatus) {}, true},
		"dead":               {func(g *gossip.Member, _ *transport.PeerStatus) { g.Alive = false }, false},
		"of another cluster": {func(g *gossip.Member, _ *transport.PeerStatus) { g.Cluster = parseUUID(other) }, false},
		"with another UUID":  {func(g *gossip.Member, _ *transport.PeerStatus) { g.UUID = parseUUID(other) }, false},
		"of no number":       {func(g *gossip.Member, _ *transport.PeerStatus) { g.Node = 0 }, false},
		"unknown":            {func(g *gossip.Member, _ *transport.PeerStatus) { g.Node = 3 }, false},
		"this node":          {func(g *gossip.Member, _ *transport.PeerStatus) { g.Node, g.UUID = 1, parseUUID(self.UUID) }, false},
		"connected":          {func(_ *gossip.Member, p *transport.PeerStatus) { p.Connected = true }, false},
		"dialed there":       {func(_ *gossip.Member, p *transport.PeerStatus) { p.Addr = "new" }, false},
	} {
		g := gossip.Member{Alive: true, Meta: gossip.Meta{Cluster: parseUUID(cluster), UUID: parseUUID(two), Node: 2, Peer: "new"}}
		p := transport.PeerStatus{ID: 2, Addr: "old"}
		c.change(&g, &p)
		moves := findMoves(&self, state, []gossip.Member{g}, map[ring.NodeID]transport.PeerStatus{2: p})
		if c.moved != (len(moves) == 1 && moves[0].to == "new") || !c.moved && len(moves) > 0 {
			t.Errorf("a member that is %s: %+v", name, moves)
		}
	}
}

// logText is what was logged.
type logText struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logText) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), text)
}

// moved stops a member of a testCluster and returns its configuration with other addresses, and nobody to join.
func (c *testCluster) moved(i int) Config {
	c.t.Helper()
	c.must("close", c.nodes[i].Close())
	cfg := c.nodes[i].cfg
	cfg.Peer, cfg.Gossip, cfg.Join = "127.0.0.1:0", "127.0.0.1:0", nil
	return cfg
}

// A member that has moved and finds no other one says how to start it.
func TestMovedWithoutJoin(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newTestCluster(t, 2)
	cfg := c.moved(1)
	c.must("close", c.nodes[0].Close())
	log := &logText{}
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	n, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { c.must("close", n.Close()) }()
	c.wait("the remedy in Ready", func() bool {
		err := n.Ready(t.Context())
		return err != nil && strings.Contains(err.Error(), joinRemedy)
	})
	c.wait("the remedy in the log", func() bool { return log.has(joinRemedy) })
}
