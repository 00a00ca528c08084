package storage_test

import (
	"testing"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

func singleWithGets(seq, watermark uint64, gets int) *command.Command {
	p := &command.Prepare{Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: 1}
	for i := range gets {
		p.Then = append(p.Then, command.TxnOp{Index: uint32(i), Kind: command.OpGet, Key: []byte("big")})
	}
	p.Then = append(p.Then, command.TxnOp{Index: uint32(gets), Kind: command.OpPut, Key: []byte("x"), Value: []byte("1")})
	return &command.Command{Kind: command.KindSingle, Txn: &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: seq}, Attempt: 1, Watermark: watermark, Prepare: p,
	}}
}

// replica.applyEntry compares ApplyCost with what each entry adds.

func TestCostCountsTheChunksOfResults(t *testing.T) {
	r := newReplica(t, 0)
	r.apply(&command.Command{Kind: command.KindPut, Key: []byte("big"), Value: make([]byte, 1_000_000)})
	r.apply(singleWithGets(1, 0, 9))
}

// The first two records stay just below the budget of the GC, so it removes the third too.
func TestCostCountsTheLastRecordThatAGCRemoves(t *testing.T) {
	r := newReplica(t, 0)
	r.apply(&command.Command{Kind: command.KindPut, Key: []byte("big"), Value: make([]byte, 1_000_000)})
	for seq, gets := range []int{7, 7, 9} {
		c := singleWithGets(uint64(seq+1), 0, gets)
		c.Kind, c.Txn.Prepare.Protocol = command.KindPrepare, command.Auto
		r.apply(c)
		r.apply(&command.Command{Kind: command.KindCommit, Txn: &command.Txn{ID: c.Txn.ID, Attempt: 1, Decision: command.DecideThen}})
	}
	r.apply(&command.Command{Kind: command.KindWatermark, Txn: &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1}, Watermark: 4}})
}
