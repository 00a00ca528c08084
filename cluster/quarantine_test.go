package cluster

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
)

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
	inVirtualTime(t, func(t *testing.T) {
		const joinRemedy = "if the nodes have new addresses, start it with --join naming the gossip address of any other node"
		c := newTestCluster(t, 2)
		cfg := c.moved(1)
		c.must("close", c.nodes[0].Close())
		log := &nodeLog{}
		cfg.Logger = log.logger()
		n, err := Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { c.must("close", n.Close()) }()
		c.wait("the remedy in Ready", func() bool {
			err := n.Ready(t.Context())
			return err != nil && strings.Contains(err.Error(), joinRemedy)
		})
		c.wait("the remedy in the log", func() bool { return log.contains(joinRemedy) })
	})
}
