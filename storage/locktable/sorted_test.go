package locktable

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/storage/command"
)

// The table grows and shrinks several times, so it begins and ends to sort its keys, and reuses entries in between.
func TestSpanHoldersWhileLocksComeAndGo(t *testing.T) {
	type holder struct {
		txn  *command.InDoubtTxn
		lock Lock
		held []Held
	}
	var table Table
	var holders []holder
	rng, changes := rand.New(rand.NewPCG(1, 1)), 0
	name := func() []byte { return fmt.Appendf(nil, "%03d", rng.IntN(300)) }
	for step := range 4000 {
		wasSorted, grows := table.sorted != nil, step/500%2 == 0
		if (rng.IntN(4) > 0) == grows {
			h := holder{txn: &command.InDoubtTxn{ID: command.TxnID{Node: 1, Seq: uint64(step)}}}
			h.lock = Lock{Space: command.LockSpace(rng.IntN(2)), Exclusive: rng.IntN(2) == 0, Name: name()}
			if table.Conflict([]Lock{h.lock}, h.txn.ID) == nil {
				h.held = table.Acquire(h.txn, []Lock{h.lock}, nil)
				holders = append(holders, h)
			}
		} else if len(holders) > 0 {
			i := rng.IntN(len(holders))
			table.Release(holders[i].txn, holders[i].held)
			holders = slices.Delete(holders, i, i+1)
		}
		span, exclusive := command.Span{Start: name(), End: name()}, rng.IntN(2) == 0
		var want []*command.InDoubtTxn
		for _, h := range holders {
			if h.lock.Space == command.ItemSpace && span.Contains(h.lock.Name) && (exclusive || h.lock.Exclusive) {
				want = append(want, h.txn)
			}
		}
		if got := table.SpanHolders(span, exclusive); !slices.Equal(got, want) {
			t.Fatalf("step %d: %q has %d holders, want %d", step, span, len(got), len(want))
		}
		if wasSorted != (table.sorted != nil) {
			changes++
		}
	}
	if changes < 4 {
		t.Errorf("the table has begun or ended to sort only %d times", changes)
	}
}

// BenchmarkSortedKeys locks a key, looks up a range of ten keys and releases the key, beside 10,000 other locked keys.
func BenchmarkSortedKeys(b *testing.B) {
	const locked = 10_000
	var table Table
	txn := &command.InDoubtTxn{ID: command.TxnID{Node: 1, Seq: 1}}
	locks, spans := make([]Lock, locked), make([]command.Span, locked)
	for i := range locked {
		n := i * 7919 % locked
		spans[i] = command.Span{Start: fmt.Appendf(nil, "%05d", n), End: fmt.Appendf(nil, "%05d", n+10)}
		locks[i] = Lock{Space: command.ItemSpace, Exclusive: true, Name: fmt.Appendf(nil, "%05d+", n)}
		table.Acquire(txn, []Lock{{Space: command.ItemSpace, Exclusive: true, Name: spans[i].Start}}, nil)
	}
	table.SpanHolders(spans[0], true) // sorts the keys
	var held []Held
	for i := 0; b.Loop(); i = (i + 1) % locked {
		held = table.Acquire(txn, locks[i:i+1], held[:0])
		table.SpanHolders(spans[i], true)
		table.Release(txn, held)
	}
}
