package cluster

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

// loseKeys declares a range lost in the data directory of a node that does not run.
func (c *testCluster) loseKeys(i int, keys engine.KeyRange) {
	c.t.Helper()
	tables, err := badgerdb.Open(badgerdb.Config{Dir: datadir.Engine(c.nodes[i].cfg.DataDir)})
	c.must("open", err)
	c.must("lose keys", errors.Join(tables.RecordLost(keys), tables.Close()))
}

// Two replicas have lost their configuration, so they cannot campaign. They refuse to vote for the healthy one, which lacks an entry.
func TestRepairWithoutALeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(cfg *Config) { cfg.Partitions = 1 })
		p := c.writeLedger()
		everything := engine.KeyRange{Start: []byte{}}
		c.restartAfter(2, func() {
			c.wait("a write without the third node", func() bool { return c.put(0, "last") == nil })
			c.wait("a token without the third node", func() bool {
				_, err := c.nodes[0].tokens.Create(t.Context(), [32]byte{1}, meta.Token{Name: "last"}, 0)
				return err == nil
			})
			c.restartAfter(1, func() {
				c.restartAfter(0, func() { c.loseKeys(0, everything) })
				c.loseKeys(1, everything)
			})
		})
		c.wantRepaired(p, 0, 1)
		c.must("get the last write", c.get(2, "last", false))
	})
}
