package storage_test

import (
	"bytes"
	"testing"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// heavyBatch overstates its size, so that a GC spends its budget on some dozen short records instead of 200 MB.
type heavyBatch struct{ engine.Batch }

func (b heavyBatch) Size() int { return 100 * b.Batch.Size() }

// TestGCRemovesTheSameInEveryBatch applies the watermarks of more nodes than a flush writes, and a GC that reaches its budget: in one
// batch, and in a batch each.
func TestGCRemovesTheSameInEveryBatch(t *testing.T) {
	const nodes, keys = 17, 100
	single := func(id command.TxnID, key *command.IdempotencyKey) *command.Command {
		return &command.Command{Kind: command.KindSingle, Txn: &command.Txn{ID: id, Attempt: 1, Prepare: &command.Prepare{
			Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: 1, IdempotencyKey: key,
		}}}
	}
	one, each := newReplica(t, 0), newReplica(t, 0)
	both := func(c *command.Command) { one.apply(c); each.apply(c) }
	for i := range keys {
		both(single(command.TxnID{Node: 100, Incarnation: 1, Seq: uint64(i + 1)}, &command.IdempotencyKey{Hash: [16]byte{byte(i)}}))
	}
	var last []*command.Command
	for node := ring.NodeID(1); node <= nodes; node++ { // each node has restarted, and left a record
		both(single(command.TxnID{Node: node, Incarnation: 1, Seq: 1}, nil))
		next := command.TxnID{Node: node, Incarnation: 2}
		both(&command.Command{Kind: command.KindClose, Txn: &command.Txn{ID: next}})
		both(&command.Command{Kind: command.KindForget, Txn: &command.Txn{ID: next}})
		last = append(last, &command.Command{Kind: command.KindWatermark, Txn: &command.Txn{ID: next, Watermark: 2}})
	}
	last = append(last, &command.Command{Kind: command.KindGC, Clock: storage.IdempotencyTTL, Limit: storage.MaxGC})

	together := func(r *replica, commands ...*command.Command) (res command.Result) {
		b := heavyBatch{r.e.Batch()}
		for _, c := range commands {
			var err error
			res, err = r.p.Apply(b, r.p.Meta().Applied+1, 1, command.Append(nil, c))
			r.must(err)
		}
		r.must(r.p.Flush(b))
		r.must(b.Commit())
		return res
	}
	var alone command.Result
	for _, c := range last {
		alone = together(each, c)
	}
	if alone.Count <= nodes || alone.Count >= nodes+keys {
		t.Fatalf("the GC removed %d records, so its budget did not stop it among the idempotency keys", alone.Count)
	}
	if got := together(one, last...); got.Count != alone.Count || !bytes.Equal(one.snapshot(), each.snapshot()) {
		t.Errorf("the GC removed %d records in a batch with others, %d alone", got.Count, alone.Count)
	}
}
