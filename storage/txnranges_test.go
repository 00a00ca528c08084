package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// These tests reach the limits of ranges. replica.applyEntry fails if an entry exceeds its ApplyCost or the engine's batch.

// fill stores n keys that begin with prefix.
func (r *replica) fill(prefix string, n int, value []byte, ttl command.Millis) {
	for i := range n {
		b := r.e.Batch()
		put := command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "%s%04d", prefix, i), Value: value, TTL: ttl}
		_, err := r.p.Apply(b, r.p.Meta().Applied+1, 1, command.Append(nil, &put))
		r.must(errors.Join(err, r.p.Flush(b), b.Commit()))
	}
}

func onRange(k command.OpKind, prefix string, r command.Range) command.TxnOp {
	return command.TxnOp{Kind: k, Key: []byte(prefix), Range: &r}
}

// rangeTxn returns a prepare or a single for partition 0 of 1.
func rangeTxn(k command.Kind, seq uint64, ops ...command.TxnOp) *command.Command {
	p := &command.Prepare{Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: 1, Then: ops}
	if k == command.KindPrepare {
		p.Protocol = command.Auto
	}
	return &command.Command{Kind: k, Txn: &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: seq}, Attempt: 1, Prepare: p}}
}

// finish applies a single, or a prepare and after a YES its commit. It returns the reply to the first.
func (r *replica) finish(c *command.Command) *command.TxnReply {
	r.t.Helper()
	reply := r.apply(c).Txn
	if reply.Kind == command.ReplyYes {
		commit := &command.Txn{ID: c.Txn.ID, Attempt: c.Txn.Attempt, Decision: command.DecideThen}
		if reply.Vote.Then.Failed != nil {
			commit.Decision = command.DecideNothing
		}
		if ack := r.apply(&command.Command{Kind: command.KindCommit, Txn: commit}).Txn; ack.Kind != command.ReplyAck {
			r.t.Fatalf("commit: %s", renderReply(ack))
		}
	}
	return reply
}

func eachKind(t *testing.T, test func(t *testing.T, r *replica, k command.Kind)) {
	for name, k := range map[string]command.Kind{"single": command.KindSingle, "prepare": command.KindPrepare} {
		t.Run(name, func(t *testing.T) { test(t, newReplica(t, 0), k) })
	}
}

func TestDeleteOfTooManyKeys(t *testing.T) {
	eachKind(t, func(t *testing.T, r *replica, k command.Kind) {
		r.fill("{t}", command.MaxRangeKeys+1, nil, 0)
		all := onRange(command.OpDeleteRange, "{t}", command.Range{})
		if f := r.finish(rangeTxn(k, 1, all)).Vote.Then.Failed; f == nil || f.Failure != command.OpTooMany || r.p.Meta().Keys != 1001 {
			t.Fatalf("failed: %+v; %d keys are left", f, r.p.Meta().Keys)
		}
		r.finish(rangeTxn(k, 2, onRange(command.OpDeleteRange, "{t}", command.Range{Limit: 1})))
		if n := r.finish(rangeTxn(k, 3, all)).Vote.Then.Results[0].Deleted; n != 1000 || r.p.Meta().Keys != 0 {
			t.Fatalf("deleted %d; %d keys are left", n, r.p.Meta().Keys)
		}
		r.verify()
	})
}

func TestListsOfLargeValues(t *testing.T) {
	eachKind(t, func(t *testing.T, r *replica, k command.Kind) {
		value := bytes.Repeat([]byte("v"), 1<<20)
		r.fill("{t}", 10, value, 0)
		for i, c := range []struct {
			r         command.Range
			listBytes uint32
			items     int // 0: too large
		}{
			{command.Range{Limit: 1000}, 0, 0}, {command.Range{Limit: 8}, 0, 8}, {command.Range{Limit: 1000, KeysOnly: true}, 1000, 10},
			{command.Range{Limit: 2}, 2 << 20, 0}, {command.Range{Limit: 1}, 2 << 20, 1},
		} {
			txn := rangeTxn(k, uint64(i+1), onRange(command.OpList, "{t}", c.r))
			txn.Txn.Prepare.ListBytes = c.listBytes
			reply := r.finish(txn)
			if c.items == 0 {
				if reply.Reason != command.ReasonTooLarge {
					t.Errorf("%+v: %s", c, renderReply(reply))
				}
				continue
			}
			items := r.apply(txn).Txn.Vote.Then.Results[0].Items // from the record (T7)
			if len(items) != c.items || bytes.Equal(items[0].Value, value) == c.r.KeysOnly {
				t.Errorf("%+v: %d items", c, len(items))
			}
		}
	})
}

// Each chunk of a deleted value is a write with its key. With long keys, fewer values reach the limit than with short ones.
func TestDeletesOfLargeValues(t *testing.T) {
	eachKind(t, func(t *testing.T, r *replica, k command.Kind) {
		prefix := "{t}" + strings.Repeat("k", command.MaxKeyBytes-7)
		for i := range 1000 { // only the items: nothing reads their chunks
			b := r.e.Batch()
			item := layout.AppendItem(nil, &layout.Item{Version: 1, Chunked: true, Length: 1 << 20})
			r.must(errors.Join(b.Set(layout.AppendItemKey(nil, 0, fmt.Appendf(nil, "%s%04d", prefix, i)), item), b.Commit()))
		}
		for i, limit := range []uint32{0, 240, 230} {
			reply := r.finish(rangeTxn(k, uint64(i+1), onRange(command.OpDeleteRange, prefix, command.Range{Limit: limit})))
			if fits := reply.Reason != command.ReasonTooLarge; fits != (limit == 230) {
				t.Errorf("limit %d: %s", limit, renderReply(reply))
			}
		}
		if items, _ := r.scan(storage.ScanOptions{KeysOnly: true}); len(items) != 770 {
			t.Errorf("%d keys are left", len(items))
		}
	})
}

// The release of ranges ends all deferrals in one batch, so a vote counts them.
func TestDeferralsOfRangesFitOneBatch(t *testing.T) {
	r := newReplica(t, 0)
	var counts []command.TxnCondition
	for i := range 8 {
		prefix := fmt.Sprintf("{t}%d%s", i, strings.Repeat("k", command.MaxKeyBytes-8))
		r.fill(prefix, 1000, nil, 5)
		counts = append(counts, command.TxnCondition{Test: command.TestCount, Key: []byte(prefix), Range: &command.Range{Max: 1000}})
	}
	c := rangeTxn(command.KindPrepare, 1)
	c.Txn.Prepare.If = counts
	if reply := r.apply(c).Txn; reply.Reason != command.ReasonTooLarge {
		t.Fatalf("8,000 keys: %s", renderReply(reply))
	}
	// Attempt 1 stops at the keys of the first 7 ranges. Attempt 2 cannot end their deferral beside its own record.
	c = rangeTxn(command.KindPrepare, 2)
	c.Txn.Prepare.If = counts[:7]
	c.Txn.Prepare.Then = []command.TxnOp{{Kind: command.OpGet, Key: []byte("k")}}
	c.Txn.Prepare.If = append(c.Txn.Prepare.If[:7:7], command.TxnCondition{Test: command.TestValue, Key: []byte("k"), Value: make([]byte, 2<<20)})
	if reply := r.apply(c).Txn; reply.Kind != command.ReplyYes {
		t.Fatalf("7,000 keys: %s", renderReply(reply))
	}
	for _, due := r.p.NextExpiry(); due; _, due = r.p.NextExpiry() {
		r.apply(&command.Command{Kind: command.KindExpire, Clock: 5, Limit: storage.MaxExpire})
	}
	if n := r.p.Meta().Expired; n != 1000 {
		t.Fatalf("%d keys have expired under the locks", n)
	}
	c.Txn.Attempt = 2
	if reply := r.apply(c).Txn; reply.Reason != command.ReasonConflict || r.p.Meta().Expired != 8000 {
		t.Fatalf("attempt 2: %s; %d keys have expired", renderReply(reply), r.p.Meta().Expired)
	}
	c.Txn.Attempt = 3
	if reply := r.apply(c).Txn; reply.Kind != command.ReplyYes {
		t.Fatalf("attempt 3: %s", renderReply(reply))
	}
}

func TestVerifyRangesFindsDamage(t *testing.T) {
	r := newReplica(t, 0)
	r.fill("{t}", 2, make([]byte, 2*engine.MaxValueBytes), 0)
	b := r.e.Batch()
	r.must(errors.Join(b.Delete(layout.ItemChunkKey(0, []byte("{t}0001"), 1)), b.Commit()))
	v := r.e.View()
	defer v.Close()
	for limit, want := range map[uint32]error{1: nil, 2: engine.ErrCorrupt} {
		data := command.Append(nil, rangeTxn(command.KindSingle, 1, onRange(command.OpList, "{t}", command.Range{Limit: limit})))
		if err := r.p.VerifyRanges(v, data); !errors.Is(err, want) {
			t.Errorf("limit %d: %v, want %v", limit, err, want)
		}
	}
}
