package cluster

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// A transaction that reads a damaged value must be refused like a put of that key. The other keys must stay available.
func TestTransactionOnADamagedValueLeavesTheSoleVoterRunning(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		p := c.writeLedger()
		big := []byte("{ledger}/big")
		value := bytes.Join([][]byte{make([]byte, 50_000), []byte("middle of the value"), make([]byte, 50_000)}, nil)
		_, _, err := n.Write(t.Context(), keys.Write{Key: big, Value: value})
		c.must("put", err)
		c.flush(0)
		c.must("compact", n.tables.Compact())
		damageInTables(t, kind, datadir.Engine(n.cfg.DataDir), []byte("middle of the value"))

		incarnation, err := n.Incarnation().Wait(t.Context())
		c.must("incarnation", err)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err = n.txns.Transact(ctx, p, command.Append(nil, &command.Command{Kind: command.KindSingle, Txn: &command.Txn{
			ID: command.TxnID{Node: n.ID(), Incarnation: uint32(incarnation), Seq: 1}, Attempt: 1, Primary: p,
			Prepare: &command.Prepare{Protocol: command.OnePhase, Participants: []ring.PartitionID{p}, Partitions: 4, StartTS: 1, Then: []command.TxnOp{
				{Kind: command.OpGet, Key: big}, {Index: 1, Kind: command.OpPut, Key: []byte("{ledger}/seen"), Value: []byte("v")},
			}},
		}}))
		if !errors.Is(err, engine.ErrCorrupt) {
			t.Fatalf("a transaction that reads a damaged value: %v", err)
		}
		for _, when := range []string{"afterwards", "after a restart"} {
			if err := c.put(0, "{ledger}/other"); err != nil {
				t.Errorf("%s, put of an intact key: %v", when, err)
			}
			if err := c.get(0, string(ledgerKey(1)), false); err != nil {
				t.Errorf("%s, get of an intact key: %v", when, err)
			}
			c.restartAfter(0, func() {})
		}
	})
}

func bytesBelow(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			if info, err := e.Info(); err == nil {
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}

// Both replicas have lost a different key. The leader goes on, and the follower halts.
func TestHaltedReplicaKeepsToTheLimitOfTheLog(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 2, func(cfg *Config) { cfg.Replicas, cfg.RaftLogBytes = 2, MinRaftLogBytes })
		p := c.writeLedger()
		lostAt := []int{3, 8}
		for i := range c.nodes {
			c.damageLedger(kind, i, lostAt[i])
		}
		for _, n := range c.nodes {
			n.scrubber.Pass(t.Context())
		}
		c.wait("a write", func() bool { return c.put(0, "{ledger}/other") == nil })
		leader := c.leaderIndex(p)
		follower := 1 - leader
		c.must("put of the key that the follower has lost", c.put(leader, string(ledgerKey(lostAt[follower]))))
		for range 160 {
			_, _, err := c.nodes[leader].Write(t.Context(), keys.Write{Key: []byte("{ledger}/other"), Value: make([]byte, 512<<10)})
			c.must("put", err)
		}
		c.wait("the follower's log to shrink", func() bool { return bytesBelow(datadir.RaftLog(c.nodes[follower].cfg.DataDir)) <= 2*MinRaftLogBytes })

		// The follower starts with a gap between its state and its log. Nothing shows any more that its copy of the leader's lost key is current.
		c.restartAfter(follower, func() {})
		c.wait("a write after the restart", func() bool { return c.put(leader, "{ledger}/other") == nil })
		loss, gone := c.giveUp(leader, p), 0
		for _, k := range ledgerLoss(kind, lostAt[leader]) { // the sector has only the neighbour's old value, which the node may be able to prove
			if it, err := c.nodes[leader].Get(t.Context(), ledgerKey(k), false); errors.Is(err, engine.ErrNotFound) {
				gone++
			} else if k == lostAt[leader] || !bytes.Equal(it.Value, ledgerValue(k, "new")) {
				t.Errorf("key %d: %.12q, %v", k, it.Value, err)
			}
		}
		if int(loss.Keys) != gone || !slices.Equal(loss.Outdated, []string{c.nodes[follower].cfg.Name}) {
			t.Errorf("given up: %+v", loss)
		}
		c.wantEqual(p)
	})
}

// With one replica the metadata group has one voter, and a learner with a whole copy on each other node.
func TestLearnersRepairTheOnlyVoterOfTheMetadata(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(cfg *Config) { cfg.Replicas = 1 })
		for i := range c.nodes {
			c.wait("the metadata", func() bool { _, err := c.nodes[i].store.GetMetaLocal(t.Context(), "cluster"); return err == nil })
		}
		if !c.nodes[0].LeadsMeta() {
			t.Fatal("the first node is not the voter")
		}
		start, end := layout.BucketRange(ring.MetaPartition, layout.BucketItem)
		c.restartAfter(0, func() { c.loseKeys(0, engine.KeyRange{Start: start, End: end}) })
		c.wait("the repair", func() bool { return len(c.nodes[0].tables.Lost()) == 0 && c.nodes[0].Ready(t.Context()) == nil })
		for _, key := range c.keys() {
			c.must("put", c.put(0, key))
		}
	})
}
