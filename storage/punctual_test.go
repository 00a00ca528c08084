package storage_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// TestPunctualModel is TestTxnModel with many overdue keys.
func TestPunctualModel(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		w := newDrawer()
		w.punctual = true
		checkTxnModel(t, w)
	})
}

func (w *drawer) putAllPunctual(t *rapid.T) *command.Command {
	p := &command.Prepare{Partitions: 2, Participants: []ring.PartitionID{theirs}, Protocol: command.OnePhase}
	for i, key := range theirKeys() {
		p.Then = append(p.Then, drawPunctualPut(t, uint32(i)))
		p.Then[i].Key = key
	}
	id := command.TxnID{Node: 2, Incarnation: 1, Seq: 3}
	w.parts[id] = p
	return &command.Command{Kind: command.KindSingle, Txn: &command.Txn{ID: id, Attempt: 1, Primary: theirs, Prepare: p}}
}

func drawPunctualPut(t *rapid.T, index uint32) command.TxnOp {
	return command.TxnOp{
		Index: index, Kind: command.OpPut, Key: rapid.SampledFrom(theirKeys()).Draw(t, "key"), Value: []byte("1"),
		TTL: command.Millis(rapid.IntRange(1, 4).Draw(t, "ttl")), Punctual: true,
	}
}

// An attempt whose expiries do not fit into its entry is refused. What has expired stays so, and the next attempt commits.
func TestOverdueKeysFitABatch(t *testing.T) {
	for name, c := range map[string]struct{ keys, oldBytes, newBytes int }{
		"too many expiries":  {1000, 33 << 10, 0},
		"beside many writes": {500, 33 << 10, 12 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, 0)
			single := func(seq int, attempt command.Attempt, clock command.Millis, ops ...command.TxnOp) *command.TxnReply {
				return r.apply(&command.Command{Kind: command.KindSingle, Clock: clock, Txn: &command.Txn{
					ID: command.TxnID{Node: 1, Incarnation: 1, Seq: uint64(seq)}, Attempt: attempt,
					Prepare: &command.Prepare{Protocol: command.OnePhase, Partitions: 1, Participants: []ring.PartitionID{0}, Then: ops},
				}}).Txn
			}
			var puts []command.TxnOp
			for i := range c.keys {
				single(i+1, 1, 0, command.TxnOp{Kind: command.OpPut, Key: longKey(i), Value: make([]byte, c.oldBytes), TTL: 10, Punctual: true})
				puts = append(puts, command.TxnOp{Index: uint32(i), Kind: command.OpPut, Key: longKey(i), Value: make([]byte, c.newBytes)})
			}
			if reply := single(c.keys+1, 1, 10, puts...); reply.Reason != command.ReasonConflict {
				t.Fatalf("first attempt: %v, %v", reply.Kind, reply.Reason)
			}
			if reply := single(c.keys+1, 2, 10, puts...); reply.Kind != command.ReplyCommitted || r.p.Expirations() != uint64(c.keys) {
				t.Fatalf("second attempt: %v, %v, after %d expiries", reply.Kind, reply.Reason, r.p.Expirations())
			}
			r.verify()
		})
	}
}
