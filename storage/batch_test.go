package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// batcher has two partitions on one engine, and applies their entries as a worker does. Its estimate says that everything fits.
type batcher struct {
	t        tb
	batch    *storage.Batch
	replicas [2]*replica
	changes  []string
	full     int // entries that were taken back
}

func newBatcher(t tb, e engine.Engine) *batcher {
	b := &batcher{t: t, batch: storage.NewBatch(e), replicas: [2]*replica{newReplicaOn(t, 0, e), newReplicaOn(t, 1, e)}}
	b.batch.AssumeAllFits()
	for _, r := range b.replicas {
		r.p.RecordChanges()
	}
	return b
}

func (b *batcher) try(id ring.PartitionID, c *command.Command) (command.Result, error) {
	r, data := b.replicas[id], command.Append(nil, c)
	index := r.p.Meta().Applied + 1
	res, err := b.batch.Apply(r.p, index, 1, data)
	if errors.Is(err, storage.ErrBatchFull) {
		b.full++
		b.commit()
		res, err = b.batch.Apply(r.p, index, 1, data)
	}
	return res.Clone(), err
}

func (b *batcher) apply(id ring.PartitionID, c *command.Command) command.Result {
	b.t.Helper()
	res, err := b.try(id, c)
	b.replicas[id].must(err)
	return res
}

func (b *batcher) commit() {
	b.t.Helper()
	b.replicas[0].must(b.batch.Commit())
	for _, r := range b.replicas {
		r.shadow(nil)
		changes, err := change.Decode(r.p.TakeChanges(), 0)
		r.must(err)
		for _, c := range changes {
			b.changes = append(b.changes, fmt.Sprintf("%d %+v", r.id, c))
		}
	}
}

// failingEngine fails one write: the one at which left reaches 0.
type failingEngine struct {
	engine.Engine
	left int
	err  error
}

func (e *failingEngine) Batch() engine.Batch { return failingBatch{e.Engine.Batch(), e} }

type failingBatch struct {
	engine.Batch
	e *failingEngine
}

func (b failingBatch) write(do func() error) error {
	if b.e.left--; b.e.left == 0 {
		return b.e.err
	}
	return do()
}

func (b failingBatch) Set(k, v []byte) error {
	return b.write(func() error { return b.Batch.Set(k, v) })
}
func (b failingBatch) Delete(k []byte) error {
	return b.write(func() error { return b.Batch.Delete(k) })
}
func (b failingBatch) Create(k, v []byte) error {
	return b.write(func() error { return b.Batch.Create(k, v) })
}

// drawAny draws a command about keys, transactions or client locks.
func drawAny(t *rapid.T, w *drawer, waiter uint64) *command.Command {
	if rapid.IntRange(0, 4).Draw(t, "lease?") > 0 {
		return w.command(t)
	}
	kinds := []command.Kind{command.KindAcquireLease, command.KindAcquireLease, command.KindReleaseLease, command.KindExpireLeases}
	return &command.Command{Kind: rapid.SampledFrom(kinds).Draw(t, "kind"), Clock: w.clock, Limit: 2, Lease: &command.Lease{
		Name: []byte("mutex"), Owner: "o", TTL: 5, Wait: 9, Waiter: command.WaiterID{Node: 1, Incarnation: 1, Number: waiter},
		FencingToken: command.Version(rapid.IntRange(1, 9).Draw(t, "token")),
	}}
}

// TestBatchesDoNotMatter applies the same entries with a batch for each, and in random batches that overflow at random writes.
// Results, changes for watchers and stored bytes must be equal.
func TestBatchesDoNotMatter(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		e := &failingEngine{Engine: memdb.New(), err: engine.ErrTooLarge}
		each, many, w := newBatcher(t, memdb.New()), newBatcher(t, e), newDrawer()
		for n := range uint64(rapid.IntRange(100, 300).Draw(t, "commands")) {
			id, c := ring.PartitionID(min(1, rapid.IntRange(0, 3).Draw(t, "partition"))), drawAny(t, w, n+1)
			want := each.apply(id, c)
			each.commit()
			if rapid.IntRange(0, 9).Draw(t, "commit?") == 0 {
				many.commit()
			}
			if !many.batch.Empty() {
				e.left = rapid.IntRange(0, 6).Draw(t, "overflow at write")
			}
			got := many.apply(id, c)
			e.left = 0
			if !bytes.Equal(command.AppendResult(nil, got), command.AppendResult(nil, want)) {
				t.Fatalf("entry %d gives %+v, alone %+v", n, got, want)
			}
		}
		many.commit()
		slices.Sort(each.changes)
		if slices.Sort(many.changes); !slices.Equal(many.changes, each.changes) {
			t.Fatalf("changes %q, alone %q", many.changes, each.changes)
		}
		for i, r := range many.replicas {
			r.verify()
			r.checkReopened()
			alone := each.replicas[i]
			if !bytes.Equal(r.snapshot(), alone.snapshot()) || r.p.Alarms() != alone.p.Alarms() || r.p.Expirations() != alone.p.Expirations() {
				t.Fatalf("the replicas differ:\n%s%s", r.cells(), alone.cells())
			}
		}
	})
}

func putOf(key string, length int) *command.Command {
	return &command.Command{Kind: command.KindPut, Key: []byte(key), Value: make([]byte, length)}
}

// TestWrongEstimateStopsNoEntry fills a batch to every level, also so that the last entry fits and the flush does not.
func TestWrongEstimateStopsNoEntry(t *testing.T) {
	const limit, large = 64 << 10, 30 << 10
	for before := 0; before < 63<<10; before += 251 {
		e, err := memdb.NewDisk().Open(memdb.Options{MaxBatchBytes: limit})
		if err != nil {
			t.Fatal(err)
		}
		b := newBatcher(t, e)
		b.apply(0, putOf("a", before/2))
		b.apply(1, putOf("b", before/2))
		b.apply(1, putOf("c", large))
		b.commit()
		for key, id := range map[string]int{"a": 0, "b": 1, "c": 1} {
			if _, err := b.replicas[id].get(key); err != nil {
				t.Fatalf("after %d bytes: %s: %v", before, key, err)
			}
		}
		if before+large > limit && b.full == 0 {
			t.Fatalf("after %d bytes no entry was taken back", before)
		}
	}
}

// TestEntryBeyondEveryBatchIsRefused loads more records than a batch holds, on engines with different limits, alone and after others.
func TestEntryBeyondEveryBatchIsRefused(t *testing.T) {
	var records []byte
	for i := range 11 {
		records = command.AppendRestoredItem(records, &command.RestoredItem{Key: []byte{byte(i)}, Value: make([]byte, 1<<20), Version: 1})
	}
	step := func(s command.RestoreStep, records []byte) *command.Command {
		return &command.Command{Kind: command.KindRestore, Level: feature.Restores, Restore: &command.Restore{Step: s, ID: 1, Records: records}}
	}
	var snapshots [][]byte
	for i, limit := range []int{64<<20*15/100 - 4096, 100 << 20} {
		e, err := memdb.NewDisk().Open(memdb.Options{MaxBatchBytes: limit})
		if err != nil {
			t.Fatal(err)
		}
		b := newBatcher(t, e)
		if b.apply(0, step(command.RestoreBegin, nil)); i == 0 {
			b.commit()
		}
		if res := b.apply(0, step(command.RestoreLoad, records)); res.Status != command.StatusInvalid {
			t.Errorf("limit %d: the load gives %v, want StatusInvalid", limit, res.Status)
		}
		b.apply(0, step(command.RestoreFinish, nil))
		b.commit()
		r := b.replicas[0]
		r.verify()
		if m := r.p.Meta(); m.Applied != 3 || m.Keys != 0 || len(b.changes) > 0 {
			t.Errorf("limit %d: index %d with %d keys and %d changes, want index 3 without any", limit, m.Applied, m.Keys, len(b.changes))
		}
		snapshots = append(snapshots, r.snapshot())
	}
	if !bytes.Equal(snapshots[0], snapshots[1]) {
		t.Error("the replicas differ")
	}
}

func TestFailedEntryLeavesOtherPartitionsAlone(t *testing.T) {
	e := &failingEngine{Engine: memdb.New(), err: engine.ErrCorrupt}
	b := newBatcher(t, e)
	failed, other := b.replicas[0], b.replicas[1]
	b.apply(0, putOf("committed", 1))
	b.commit()
	want := failed.snapshot()
	b.apply(1, putOf("a", 1))
	b.apply(0, putOf("dropped", 1))
	e.left = 2 // the second chunk
	if _, err := b.try(0, putOf("half", 3*engine.MaxValueBytes)); !errors.Is(err, engine.ErrCorrupt) {
		t.Fatalf("got %v, want ErrCorrupt", err)
	}
	if _, err := b.try(0, putOf("later", 1)); !errors.Is(err, engine.ErrCorrupt) {
		t.Fatalf("the next entry gives %v, want ErrCorrupt", err)
	}
	b.apply(1, putOf("b", 1))
	other.must(b.batch.Commit())
	other.open()
	other.verify()
	if keys := other.p.Meta().Keys; keys != 2 {
		t.Errorf("the other partition has %d keys, want 2", keys)
	}
	if !bytes.Equal(failed.snapshot(), want) || failed.p.Meta().Applied != 1 {
		t.Errorf("the failed partition has changed; it is at index %d", failed.p.Meta().Applied)
	}
	failed.verify()
}

// TestFlushCostHoldsForTheLargestRecords checks the one bound that Batch relies on, for the longest bookkeeping there can be.
func TestFlushCostHoldsForTheLargestRecords(t *testing.T) {
	const most = math.MaxUint64
	meta := layout.Meta{
		Applied: most, AppliedTerm: most, Revision: most, LastRemoval: most, Clock: most, Keys: most, Bytes: most, Longest: most,
		Expired: most, ExpiredBytes: most, Conf: make([]byte, layout.MaxConfBytes), Restore: layout.Restore{ID: most, Loading: true},
		ExpiryThreshold: layout.ExpiryThreshold{At: most, Key: make([]byte, command.MaxKeyBytes)},
		Timelines:       slices.Repeat([]layout.Timeline{{ID: math.MaxUint32, Term: most, End: most}}, layout.MaxTimelines),
	}
	size := len(layout.AppendMetaKey(nil, 0, layout.MetaRecord)) + len(layout.AppendMeta(nil, &meta)) + engine.WriteOverhead
	if size += storage.DirtyIncarnationsCost; size > storage.FlushCost {
		t.Errorf("a flush can add %d bytes, FlushCost is %d", size, storage.FlushCost)
	}
}
