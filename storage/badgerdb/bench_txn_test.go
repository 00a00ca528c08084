package badgerdb_test

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// coordinator runs transactions with one operation in the partitions of a putter. Watermarks advance, and records of finished
// transactions are removed.
type coordinator struct {
	*putter
	seq   uint64
	clock command.Millis
}

func (c *coordinator) command(k command.Kind, seq uint64, p *command.Prepare) *command.Command {
	mark := uint64(1)
	if seq > 128 {
		mark = seq - 128
	}
	return &command.Command{Kind: k, Clock: c.clock, Txn: &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: seq}, Attempt: 1, Primary: p.Participants[0], Watermark: mark, Prepare: p,
		Decision: command.DecideThen,
	}}
}

func (c *coordinator) apply(b engine.Batch, part *storage.Partition, cmd *command.Command) {
	res, err := part.Apply(b, part.Meta().Applied+1, 1, command.Append(nil, cmd))
	if err != nil {
		c.b.Fatal(err)
	}
	if r := res.Txn; r != nil && r.Kind != command.ReplyCommitted && r.Kind != command.ReplyYes && r.Kind != command.ReplyAck {
		c.b.Fatalf("%+v", r)
	}
}

// batch runs step for n transactions in one engine batch, each in another partition.
func (c *coordinator) batch(n int, step func(b engine.Batch, part *storage.Partition, seq uint64)) {
	c.b.Helper()
	batch := c.e.Batch()
	defer batch.Discard()
	for i := range n {
		step(batch, c.partitions[i%len(c.partitions)], c.seq+uint64(i))
	}
	for _, part := range c.partitions {
		if at, ok := part.NextGC(); ok && at <= c.clock {
			c.apply(batch, part, &command.Command{Kind: command.KindGC, Clock: c.clock, Limit: 100})
		}
		if err := part.Flush(batch); err != nil {
			c.b.Fatal(err)
		}
	}
	if err := batch.Commit(); err != nil {
		c.b.Fatal(err)
	}
}

// benchTxn measures transactions with one put of 256 bytes to a random key out of 100,000, 64 in a batch. The clock runs so
// fast that outcome records are removed after 100 batches.
func benchTxn(b *testing.B, protocol command.Protocol, in []ring.PartitionID) {
	c := &coordinator{putter: newPutter(b, b.TempDir()), seq: 1}
	c.fill()
	value := make([]byte, 256)
	binary.BigEndian.PutUint64(value, rand.Uint64())
	// A ring of one partition maps all keys to the first.
	c.partitions = c.partitions[:1]
	prepare := func(seq uint64) *command.Prepare {
		return &command.Prepare{
			Protocol: protocol, Participants: in, Partitions: 1,
			Then: []command.TxnOp{{Kind: command.OpPut, Key: benchKey(int(seq*7919) % benchKeys), Value: value}},
		}
	}
	b.ReportAllocs()
	cpu := process.OwnCPU()
	b.ResetTimer()
	for n := 0; n < b.N; n += 64 {
		c.clock += storage.PastDecisionTTL / 100
		switch protocol {
		case 0:
			c.batch(64, func(batch engine.Batch, part *storage.Partition, seq uint64) {
				op := prepare(seq).Then[0]
				c.apply(batch, part, &command.Command{Kind: command.KindPut, Clock: c.clock, Key: op.Key, Value: op.Value})
			})
		case command.OnePhase:
			c.batch(64, func(batch engine.Batch, part *storage.Partition, seq uint64) {
				c.apply(batch, part, c.command(command.KindSingle, seq, prepare(seq)))
			})
		default:
			c.batch(64, func(batch engine.Batch, part *storage.Partition, seq uint64) {
				c.apply(batch, part, c.command(command.KindPrepare, seq, prepare(seq)))
			})
			c.batch(64, func(batch engine.Batch, part *storage.Partition, seq uint64) {
				cmd := c.command(command.KindCommit, seq, prepare(seq))
				c.apply(batch, part, cmd)
			})
		}
		c.seq += 64
	}
	b.StopTimer()
	b.ReportMetric(float64(process.OwnCPU()-cpu)/float64(b.N), "cpu-ns/op")
	if err := c.e.Close(); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkPlainPut is the same write without a transaction, for comparison.
func BenchmarkPlainPut(b *testing.B) { benchTxn(b, 0, []ring.PartitionID{0}) }

// BenchmarkSingle is a transaction in one log entry.
func BenchmarkSingle(b *testing.B) { benchTxn(b, command.OnePhase, []ring.PartitionID{0}) }

// BenchmarkPrepareCommit is the work of the primary in a transaction with two participants.
func BenchmarkPrepareCommit(b *testing.B) { benchTxn(b, command.Auto, []ring.PartitionID{0, 9}) }
