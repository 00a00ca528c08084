package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// transact sends a command about transaction seq to the partition of key, which alone takes part.
func (c *testCluster) transact(i int, kind command.Kind, seq uint64, key string) *command.TxnReply {
	c.t.Helper()
	p, err := c.nodes[i].router.Partition([]byte(key))
	c.must("find partition", err)
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	res, err := c.nodes[i].txns.Transact(ctx, p, txnCommand(kind, seq, p, key))
	c.must("transact", err)
	return res.Txn
}

func txnCommand(kind command.Kind, seq uint64, p ring.PartitionID, key string) []byte {
	cmd := command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: seq}, Attempt: 1, Primary: p}
	switch kind {
	case command.KindPrepare:
		cmd.Prepare = &command.Prepare{
			Protocol: command.Auto, Participants: []ring.PartitionID{p}, Partitions: 4,
			Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte(key), Value: []byte("txn")}},
		}
	case command.KindCommit:
		cmd.Decision = command.DecideThen
	}
	return command.Append(nil, &command.Command{Kind: kind, Txn: &cmd})
}

// Without disk space a transaction is refused by a vote, which stays when there is space again. Transactions that have voted before
// are finished.
func TestFullDisksRefuseTransactions(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		if reply := c.transact(0, command.KindPrepare, 1, "a"); reply.Kind != command.ReplyYes {
			t.Fatalf("%+v", reply)
		}
		c.fill(tight, 0, 1, 2)
		for i := range c.nodes {
			if reply := c.transact(i, command.KindPrepare, 2, "b"); reply.Kind != command.ReplyNo || reply.Reason != command.ReasonDiskFull {
				t.Fatalf("%+v", reply)
			}
		}
		if reply := c.transact(1, command.KindCommit, 1, "a"); reply.Kind != command.ReplyAck {
			t.Fatalf("%+v", reply)
		}
		c.must("get of what was committed", c.get(2, "a", false))
		c.fill(plenty, 0, 1, 2)
		if reply := c.transact(0, command.KindPrepare, 2, "b"); reply.Kind != command.ReplyNo || reply.Reason != command.ReasonDiskFull {
			t.Fatalf("the vote changed: %+v", reply)
		}
		if reply := c.transact(0, command.KindPrepare, 3, "b"); reply.Kind != command.ReplyYes {
			t.Fatalf("with space again: %+v", reply)
		}
	})
}

// A full disk has no room even for a vote against a transaction. Writes in a batch are refused like single ones.
func TestFullDisksRefuseVotesAndBatches(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.fill(none, 0, 1, 2)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var batch keys.Batch
		for p, key := range c.keys() {
			batch.Ops = append(batch.Ops, keys.BatchOp{Write: keys.Write{Key: []byte(key), Value: []byte("v")}})
			if _, err := c.nodes[0].txns.Transact(ctx, ring.PartitionID(p), txnCommand(command.KindPrepare, 1, ring.PartitionID(p), key)); !errors.Is(err, diskspace.ErrFull) {
				t.Errorf("prepare in partition %d: %v", p, err)
			}
		}
		c.nodes[0].Batch(ctx, batch, func([]int, bool) {})
		for _, op := range batch.Ops {
			if !errors.Is(op.Err, diskspace.ErrFull) {
				t.Errorf("put of %s in a batch: %v", op.Key, op.Err)
			}
		}
		c.fill(plenty, 0, 1, 2)
	})
}
