package txn_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// TestWatermark checks that the watermark is the lowest unfinished seq, in whatever order transactions finish (R9).
func TestWatermark(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		l := txn.NewWatermarkTracker(3, 7)
		running, next := map[uint64]bool{}, uint64(1)
		for range rapid.IntRange(0, 400).Draw(t, "steps") {
			seq := rapid.Uint64Range(0, next).Draw(t, "seq")
			if rapid.Bool().Draw(t, "begin") {
				got := l.Begin()
				if got != (command.TxnID{Node: 3, Incarnation: 7, Seq: next}) {
					t.Fatalf("transaction %v, not seq %d", got, next)
				}
				running[next] = true
				next++
				continue
			}
			if got := l.Finish(command.TxnID{Node: 3, Incarnation: 7, Seq: seq}); got != running[seq] {
				t.Fatalf("finish %d: %t", seq, got)
			}
			delete(running, seq)
			want := next
			for s := range running {
				want = min(want, s)
			}
			if l.Watermark() != want || l.Unfinished() != uint64(len(running)) {
				t.Fatalf("mark %d, not %d; %d unfinished, not %d", l.Watermark(), want, l.Unfinished(), len(running))
			}
		}
	})
}

// The watermark does not cross the gap before the transactions below it have finished.
func TestWatermarkAcrossPrivateIDs(t *testing.T) {
	l := txn.NewWatermarkTracker(3, 7)
	before := l.Begin()
	l.UsePrivateIDs()
	first, second := l.Begin(), l.Begin()
	l.UsePrivateIDs()
	for _, seq := range []uint64{0, before.Seq + 1, first.Seq - 1, second.Seq + 1} {
		if id := (command.TxnID{Node: 3, Incarnation: 7, Seq: seq}); l.Began(id) || l.Finish(id) {
			t.Errorf("%v has begun", id)
		}
	}
	for _, step := range []struct {
		id   command.TxnID
		want uint64
	}{{first, before.Seq}, {before, second.Seq}, {second, second.Seq + 1}} {
		if !l.Finish(step.id) || !l.Began(step.id) || l.Watermark() != step.want || l.Full() {
			t.Errorf("after %v: mark %d, want %d", step.id, l.Watermark(), step.want)
		}
	}
}

func TestWatermarkOfAnotherIncarnation(t *testing.T) {
	l := txn.NewWatermarkTracker(3, 7)
	id := l.Begin()
	for _, other := range []command.TxnID{{Node: 4, Incarnation: 7, Seq: 1}, {Node: 3, Incarnation: 6, Seq: 1}} {
		if l.Finish(other) || l.Watermark() != 1 {
			t.Errorf("%v is finished here", other)
		}
	}
	if !l.Finish(id) || l.Finish(id) || l.Watermark() != 2 || l.Incarnation() != 7 {
		t.Errorf("mark %d of incarnation %d", l.Watermark(), l.Incarnation())
	}
}

// TestWatermarkFull checks that one unfinished transaction leads to a new incarnation.
func TestWatermarkFull(t *testing.T) {
	l := txn.NewWatermarkTracker(1, 1)
	stuck := l.Begin()
	for range txn.MaxAboveWatermark - 1 {
		l.Finish(l.Begin())
	}
	if l.Full() || l.Watermark() != 1 {
		t.Fatalf("full %t, mark %d", l.Full(), l.Watermark())
	}
	l.Finish(l.Begin())
	if !l.Full() || l.Unfinished() != 1 {
		t.Fatalf("full %t, %d unfinished", l.Full(), l.Unfinished())
	}
	l.Finish(stuck)
	if l.Full() || l.Watermark() != txn.MaxAboveWatermark+2 {
		t.Fatalf("full %t, mark %d", l.Full(), l.Watermark())
	}
}
