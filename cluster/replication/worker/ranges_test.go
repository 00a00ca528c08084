package worker_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// tag returns a hash tag of partition 0.
func tag() string { return "{" + keyIn(0, "tag") + "}" }

// onTag returns the prepare of c with one operation on the first keys of the tag.
func (c txnPart) onTag(kind command.OpKind, limit uint32) *worker.Op {
	return c.onRange(kind, &command.Range{Limit: limit})
}

func (c txnPart) onRange(kind command.OpKind, r *command.Range) *worker.Op {
	p := &command.Prepare{
		Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 2, StartTS: c.age, Ordered: c.attempt > 1,
		Then: []command.TxnOp{{Kind: kind, Key: []byte(tag()), Range: r}},
	}
	return c.command(command.KindPrepare, func(t *command.Txn) { t.Prepare = p })
}

func readKey(key []byte) *worker.Op { return &worker.Op{Kind: worker.Read, Keys: [][]byte{key}} }

func TestRequestsWaitForAnExclusiveRange(t *testing.T) {
	m := ready(t)
	head, tail := tag()+"2", tag()+"3"
	m.askAndSettle(put(0, head, "old"))
	pop := txnPart{seq: 1}
	voted := m.ask(pop.onTag(command.OpDeleteRange, 1))
	before, behind := m.ask(put(0, tag()+"1", "new")), m.ask(put(0, tail, "new")) // while the prepare is only proposed
	m.settle()
	voted.wantReply(t, command.ReplyYes, command.ReasonNone)
	before.wantPending(t)
	behind.want(t, nil)
	m.askAndSettle(readKey([]byte(tail)))
	get, again := m.askAndWait(readKey([]byte(head))), m.askAndWait(put(0, head, "new"))

	beside := &worker.Op{Kind: worker.Read, Span: &engine.KeyRange{Start: []byte(tail)}}
	all := &worker.Op{Kind: worker.Read, Span: &engine.KeyRange{}}
	m.askAndSettle(beside)
	m.askAndSettle(all)
	if len(beside.LockedRanges) != 0 || len(all.LockedRanges) != 1 {
		t.Fatalf("locked beside the range: %q; among all keys: %q", beside.LockedRanges, all.LockedRanges)
	}
	listing := m.askAndWait(readKey(all.LockedRanges[0]))
	m.askAndSettle(pop.commit())
	for _, a := range []*answer{before, get, again, listing} {
		a.want(t, nil)
	}
	if again.op.Result.Status != command.StatusCreated || m.get(0, head) != "new" {
		t.Errorf("the PUT did not follow the deletion: %v", again.op.Result.Status)
	}
}

func TestRangesWaitInTheQueue(t *testing.T) {
	m := ready(t)
	lister := txnPart{seq: 5, age: 5}
	m.askAndSettle(lister.onTag(command.OpList, 10))
	m.askAndSettle(readKey([]byte(tag())))
	older, younger := txnPart{seq: 1, age: 1}, txnPart{seq: 9, age: 9}
	waiting := m.askAndWait(older.onTag(command.OpDeleteRange, 0))
	refused := m.ask(younger.onTag(command.OpList, 10)) // it shares the range with the holder, but must not overtake
	repeated := m.ask(lister.onTag(command.OpList, 10))
	m.settle()
	refused.wantReply(t, command.ReplyNo, command.ReasonConflict)
	repeated.wantReply(t, command.ReplyYes, command.ReasonNone)
	lister.attempt = 2 // it waits behind the older one, so the leader must abort attempt 1
	next := m.askAndWait(lister.onTag(command.OpList, 10))
	waiting.wantReply(t, command.ReplyYes, command.ReasonNone)
	m.askAndSettle(older.commit())
	next.wantReply(t, command.ReplyYes, command.ReasonNone)
}

// knownLosses are the Losses of an engine whose reads have not met them yet.
type knownLosses struct {
	worker.Losses
	lost []engine.KeyRange
}

func (l *knownLosses) Lost() []engine.KeyRange { return l.lost }

// A pop may read further than the leader can check beforehand. Meeting a loss there would halt the only replica.
func TestRangeOverLostKeysIsRefused(t *testing.T) {
	m, losses := newTestNode(t), &knownLosses{}
	m.losses = losses
	m.bootstrap()
	m.open()
	m.settle()
	m.askAndSettle(put(0, tag()+"1", "v"))
	losses.lost = []engine.KeyRange{{Start: layout.AppendItemKey(nil, 0, []byte(tag()+"2")), End: layout.AppendItemKey(nil, 0, []byte(tag()+"3"))}}
	m.ask(txnPart{seq: 1}.onTag(command.OpDeleteRange, 1)).want(t, engine.ErrCorrupt)
	m.askAndSettle(put(0, tag()+"1", "still writable"))
}

// The chunks of a key come after a bound that is the key and a zero byte.
func TestRangeOverLostChunksOfItsLastKeyIsRefused(t *testing.T) {
	m, losses := newTestNode(t), &knownLosses{}
	m.losses = losses
	m.bootstrap()
	m.open()
	m.settle()
	m.askAndSettle(put(0, tag()+"1", "v"))
	last := []byte(tag() + "2")
	losses.lost = []engine.KeyRange{{Start: layout.ItemChunkKey(0, last, 0), End: layout.ItemChunkKey(0, last, 1)}}
	m.ask(txnPart{seq: 1}.onRange(command.OpList, &command.Range{End: append(last, 0), Limit: 1})).want(t, engine.ErrCorrupt)
}
