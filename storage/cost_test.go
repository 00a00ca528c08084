package storage_test

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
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

// Touched values count once in entries of level 6. In the entries that older builds have logged they count twice.
func TestTouchedValuesCountOnce(t *testing.T) {
	r := newReplica(t, 0)
	var touches []command.TxnOp
	for i := range uint32(9) {
		touches = append(touches, command.TxnOp{Index: i, Kind: command.OpTouch, Key: fmt.Append(nil, i), TTL: 1000})
		r.apply(&command.Command{Kind: command.KindPut, Key: touches[i].Key, Value: make([]byte, 1<<20)})
	}
	for seq, c := range []struct {
		kind  command.Kind
		level feature.Level // of the cluster that has logged the entry
		keys  int
		fits  bool
	}{
		{command.KindSingle, 5, 4, true}, {command.KindSingle, 5, 5, false}, {command.KindPrepare, 5, 5, false},
		{command.KindSingle, 6, 8, true}, {command.KindPrepare, 6, 8, true}, {command.KindSingle, 6, 9, false},
	} {
		txn := singleWithGets(uint64(seq+1), 0, 0).Txn
		if txn.Prepare.Then = touches[:c.keys]; c.kind == command.KindPrepare {
			txn.Prepare.Protocol = command.Auto
		}
		entry := command.TxnCommand(c.kind, txn)
		if c.level >= feature.LargeTouches {
			command.UseLevel(entry)
		}
		reply := r.applyEntry(entry).Txn
		if reply.Kind == command.ReplyYes {
			reply = r.apply(&command.Command{Kind: command.KindCommit, Txn: &command.Txn{ID: txn.ID, Attempt: 1, Decision: command.DecideThen}}).Txn
		}
		committed := reply.Kind == command.ReplyCommitted || reply.Kind == command.ReplyAck
		if committed != c.fits || (reply.Reason == command.ReasonTooLarge) == c.fits || command.LevelOf(entry) > c.level {
			t.Errorf("%+v: entry of level %d: %+v", c, command.LevelOf(entry), reply)
		}
	}
}
