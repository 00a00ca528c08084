package storage_test

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// passing runs transactions of one coordinator that end at once at their primary. The watermark follows them.
type passing struct {
	*replica
	entries [][]byte
	clock   command.Millis
	last    command.TxnID
	ended   map[command.TxnID]ending
}

// ending is the decision of a transaction, and when its record was removed.
type ending struct {
	is   command.Decision
	went command.Millis
}

func (p *passing) send(c *command.Command) command.Result {
	c.Clock = p.clock
	p.entries = append(p.entries, command.Append(nil, c))
	return p.apply(c)
}

// end runs a transaction with the given decision, and removes the record of the previous one.
func (p *passing) end(seq uint64, is command.Decision) {
	if p.last.Seq != 0 {
		p.ended[p.last] = ending{p.ended[p.last].is, p.clock}
	}
	p.last = command.TxnID{Node: 1, Incarnation: 1, Seq: seq}
	c := &command.Txn{ID: p.last, Attempt: 1, Primary: theirs, Watermark: seq}
	p.ended[p.last] = ending{is, p.clock}
	if is == command.DecideAbort {
		c.Final = true
		p.send(&command.Command{Kind: command.KindAbort, Txn: c})
		return
	}
	test := map[command.Decision]command.Test{
		command.DecideThen: command.TestAbsent, command.DecideElse: command.TestExists, command.DecideNothing: command.TestExists,
	}[is]
	c.Prepare = &command.Prepare{
		Protocol: command.OnePhase, Participants: []ring.PartitionID{theirs}, Partitions: 2, HasElse: is == command.DecideElse,
		If: []command.TxnCondition{{Test: test, Key: []byte("a")}},
	}
	if res := p.send(&command.Command{Kind: command.KindSingle, Txn: c}); res.Txn.Decision != is {
		p.t.Fatalf("transaction %v: %s, want %s", p.last, renderTxnResult(res), decisionName(is))
	}
}

// remembered checks what the primary remembers.
func (p *passing) remembered() {
	p.t.Helper()
	v := p.e.View()
	defer v.Close()
	for id, e := range p.ended {
		got, err := storage.ReadTxn(v, theirs, id)
		p.must(err)
		over := id != p.last && e.went+storage.PastDecisionTTL <= p.clock
		if got.Decision != e.is && !(over && got.Decision == command.Undecided) || (got.State == command.TxnForgotten) != (id != p.last) {
			p.t.Fatalf("transaction %v at %d: %s, want %s, its record went at %d", id, p.clock, renderStatus(got), decisionName(e.is),
				e.went)
		}
	}
}

func (p *passing) sweep() {
	for {
		if at, ok := p.p.NextGC(); !ok || at > p.clock {
			return
		}
		if res := p.send(&command.Command{Kind: command.KindGC, Limit: 2}); res.Count == 0 {
			p.t.Fatalf("sweepable, but nothing was")
		}
	}
}

// TestPastDecisions checks that the primary remembers decisions for PastDecisionTTL after a record was removed, through
// restarts and snapshots, and then forgets them. Replicas are equal, however the entries were batched.
func TestPastDecisions(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		p := &passing{replica: newReplica(t, theirs), ended: map[command.TxnID]ending{}}
		gap := rapid.SampledFrom([]uint64{1, 64, 1 << 20, 1 << 50}).Draw(t, "gap")
		seq := uint64(0)
		for range rapid.IntRange(1, 20).Draw(t, "rounds") {
			for _, is := range rapid.SliceOfN(rapid.IntRange(-8, 4), 1, 99).Draw(t, "outcomes") {
				seq += gap
				p.end(seq, command.Decision(max(is, 1)))
			}
			p.clock += rapid.SampledFrom([]command.Millis{1, storage.PastDecisionTTL / 2, storage.PastDecisionTTL - 1,
				storage.PastDecisionTTL}).Draw(t, "pass")
			p.sweep()
			switch rapid.IntRange(0, 2).Draw(t, "between") {
			case 0:
				p.open()
			case 1:
				p.must(p.install(p.snapshot()))
			}
			p.verify()
			p.checkReopened()
			p.remembered()
		}
		other := newReplica(t, theirs)
		other.applyAll(p.entries)
		if !bytes.Equal(other.snapshot(), p.snapshot()) {
			t.Fatalf("the replicas differ:\n%s%s", other.cells(), p.cells())
		}
		p.send(&command.Command{
			Kind: command.KindWatermark, Txn: &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1}, Watermark: seq + 1},
		})
		p.clock += storage.PastDecisionTTL
		p.sweep()
		if got := p.cells(); got != "marks=1\n" {
			t.Fatalf("left: %s", got)
		}
	})
}
