package lockqueue

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/locktable"
)

func TestSearchFindsTheConflictsOfAllPairs(t *testing.T) {
	name := rapid.SliceOfN(rapid.ByteRange('a', 'e'), 1, 2)
	anyLock := rapid.Custom(func(t *rapid.T) Lock {
		space := rapid.SampledFrom([]command.LockSpace{command.RangeSpace, command.ItemSpace, command.LeaseSpace}).Draw(t, "space")
		lock := Lock{Space: space, Key: name.Draw(t, "key"), Exclusive: rapid.Bool().Draw(t, "exclusive")}
		if lock.isRange() {
			lock.End = []byte(max(string(lock.Key), string(name.Draw(t, "end"))))
		}
		return lock
	})
	meets := func(a, b Lock) bool {
		return a.isRange() && (b.isRange() && a.span().Overlaps(b.span()) || b.Space == command.ItemSpace && a.span().Contains(b.Key))
	}
	seed.Check(t, func(t *rapid.T) {
		r := &Request{Locks: Merge(rapid.SliceOfN(anyLock, 0, 8).Draw(t, "locks"))}
		for _, lock := range rapid.SliceOfN(anyLock, 20, 20).Draw(t, "others") {
			want := slices.ContainsFunc(r.Locks, func(own Lock) bool {
				return (own.Exclusive || lock.Exclusive) && (meets(own, lock) || meets(lock, own))
			})
			if r.conflictsByRange(&lock) != want {
				t.Fatalf("%+v: want a conflict: %t", lock, want)
			}
		}
	})
}

// cart returns a prepare with 128 appends to journals that only carts of the same number have.
func cart(n int) *Request {
	r := &Request{Kind: Prepare, Txn: command.TxnID{Node: 1, Incarnation: 1, Seq: uint64(n + 1)}, Attempt: 1}
	for i := range command.MaxTxnAppends {
		key := fmt.Appendf(nil, "{shop}/ledger/%03d.%03d", i, n)
		r.Locks = append(r.Locks, Lock{Key: key, Exclusive: true},
			Lock{Space: command.RangeSpace, Key: key, End: command.JournalRange(key).End, Exclusive: true})
	}
	r.Locks = Merge(r.Locks)
	return r
}

// BenchmarkAppends submits a prepare with 128 appends beside 100 that are granted, and 100 that hold locks. Their journals alternate, and
// none conflicts.
func BenchmarkAppends(b *testing.B) {
	q, table := New(Limits{}), new(locktable.Table)
	for n := range 100 {
		q.Submit(cart(n), table)
		held := cart(100 + n)
		for _, lock := range held.keys() {
			table.Acquire(&command.InDoubtTxn{ID: held.Txn}, []locktable.Lock{
				{Exclusive: true, Name: lock.Key}, {Exclusive: true, Name: command.EntryKey(lock.Key, 1)},
			}, nil)
		}
	}
	r := cart(200)
	for b.Loop() {
		if q.Submit(r, table) != Grant || !q.Release(r) {
			b.Fatal("no grant")
		}
	}
}

// The leader decodes a command for each call of accept.
func TestWaitsForAsksOnceForEachTransaction(t *testing.T) {
	q, table := New(Limits{}), new(locktable.Table)
	for seq := range 3 {
		r := cart(0)
		r.Txn.Seq, r.Ordered = uint64(seq+2), true
		q.Submit(r, table)
	}
	calls := 0
	q.WaitsFor(cart(0), table, func(*command.InDoubtTxn, *Request) bool {
		calls++
		return false
	})
	if calls != 3 {
		t.Errorf("%d calls for one granted and two waiting prepares", calls)
	}
}
