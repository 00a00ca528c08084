package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// lossyEngine has batches that cannot read the keys for which lost holds. Like a real engine, it names such a key in its error.
type lossyEngine struct {
	engine.Engine
	lost func(key []byte) bool
}

func (e *lossyEngine) Batch() engine.Batch { return lossyBatch{e.Engine.Batch(), e} }

type lossyBatch struct {
	engine.Batch
	e *lossyEngine
}

func (b lossyBatch) Get(key []byte) ([]byte, error) {
	if b.e.lost != nil && b.e.lost(key) {
		return nil, engine.Corruptf("key %q is lost", key)
	}
	return b.Batch.Get(key)
}

func inIndexBucket(bucket layout.Bucket) func([]byte) bool {
	return func(key []byte) bool {
		return bytes.HasPrefix(key, layout.AppendPrefix(nil, layout.IndexPartition, bucket))
	}
}

func overwrite(t tb, e engine.Engine, key, value []byte) {
	b := e.Batch()
	if value == nil {
		check(t, b.Delete(key))
	} else {
		check(t, b.Set(key, value))
	}
	check(t, b.Commit())
}

func hashOf(t tb, e engine.Engine, p ring.PartitionID) storage.StateHash {
	v := e.View()
	defer v.Close()
	h, err := storage.Hash(v, p)
	check(t, err)
	return h
}

// TestIndexesChangeNoResult applies the same entries to replicas without indexes, with indexes, with indexes that are damaged again and
// again, and with an engine that has no room for entries. Their results, changes for watchers, snapshots and hashes must be equal.
func TestIndexesChangeNoResult(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		indexes := []*fieldindex.Index{newFieldIndex(t, 1, "", "/a"), newFieldIndex(t, 2, "", "/n:number", "/a")}
		lossy, cramped := &lossyEngine{Engine: memdb.New()}, &crampedEngine{Engine: memdb.New()}
		plain := newBatcher(t, memdb.New())
		others := []*batcher{newBatcher(t, memdb.New()), newBatcher(t, lossy), newBatcher(t, cramped)}
		w := newDrawer()
		w.ranges = rapid.Bool().Draw(t, "ranges")
		w.ledgers = w.ranges
		for n := range uint64(rapid.IntRange(50, 150).Draw(t, "commands")) {
			for _, b := range others {
				settleFieldIndexes(t, b.batch, indexes, 0, 1)
			}
			drawIndexDamage(t, lossy)
			cramped.full = rapid.IntRange(0, 9).Draw(t, "no room?") == 9
			c := drawAny(t, w, n+1)
			want := command.AppendResult(nil, plain.apply(0, c))
			plain.commit()
			for i, b := range others {
				if got := command.AppendResult(nil, b.apply(0, c)); !bytes.Equal(got, want) {
					t.Fatalf("entry %d gives another result on replica %d", n, i)
				}
				b.commit()
			}
			lossy.lost, cramped.full = nil, false
		}
		for i, b := range others {
			r, want := b.replicas[0], plain.replicas[0]
			if hashOf(t, r.e, 0) != hashOf(t, want.e, 0) || !bytes.Equal(r.snapshot(), want.snapshot()) || !slices.Equal(b.changes, plain.changes) {
				t.Fatalf("replica %d has another hash, another snapshot or other changes", i)
			}
			if i == 1 { // some of its damage remains until a scrub finds it
				continue
			}
			v := r.e.View()
			checkServedEntries(t, v, indexes, 0)
			v.Close()
		}
	})
}

// crampedEngine refuses all writes of the field indexes in the batch of an entry while full is set.
type crampedEngine struct {
	engine.Engine
	full bool
}

func (e *crampedEngine) Batch() engine.Batch {
	return &crampedBatch{Batch: e.Engine.Batch(), full: e.full}
}

type crampedBatch struct {
	engine.Batch
	full, hasEntry bool
}

func (b *crampedBatch) write(key []byte, do func() error) error {
	if !layout.PartitionRange(layout.IndexPartition).Contains(key) {
		b.hasEntry = true
	} else if b.full && b.hasEntry {
		return engine.ErrTooLarge
	}
	return do()
}

func (b *crampedBatch) Set(k, v []byte) error {
	return b.write(k, func() error { return b.Batch.Set(k, v) })
}

func (b *crampedBatch) Create(k, v []byte) error {
	return b.write(k, func() error { return b.Batch.Create(k, v) })
}

func (b *crampedBatch) Delete(k []byte) error {
	return b.write(k, func() error { return b.Batch.Delete(k) })
}

func drawIndexDamage(t *rapid.T, e *lossyEngine) {
	switch records := fieldRecords(t, e); rapid.IntRange(0, 9).Draw(t, "damage") {
	case 7:
		e.lost = inIndexBucket(layout.BucketFieldReverse)
	case 8:
		e.lost = inIndexBucket(layout.BucketFieldTally)
	case 9:
		overwrite(t, e, rapid.SampledFrom(records).Draw(t, "record"), rapid.SliceOfN(rapid.Byte(), 1, 8).Draw(t, "garbage"))
	}
}

// smallIndex is a batcher whose partition 0 has three records in one complete index.
func smallIndex(t *testing.T, e engine.Engine) (*batcher, []*fieldindex.Index) {
	b, indexes := newBatcher(t, e), []*fieldindex.Index{newFieldIndex(t, 1, "r/", "/name")}
	for _, key := range []string{"r/1", "r/2", "r/3"} {
		b.apply(0, &command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte(`{"name":"Secret"}`)})
	}
	b.commit()
	settleFieldIndexes(t, b.batch, indexes, 0, 1)
	return b, indexes
}

func TestUnreadableReverseRecordDiscardsTheIndexes(t *testing.T) {
	e := &lossyEngine{Engine: memdb.New()}
	b, indexes := smallIndex(t, e)
	e.lost = inIndexBucket(layout.BucketFieldReverse)
	b.apply(0, &command.Command{Kind: command.KindPut, Key: []byte("r/2"), Value: []byte(`{"name":"Other"}`)})
	b.commit()
	e.lost = nil
	v := e.View()
	defer v.Close()
	if servesQueries(v, 1, 0) {
		t.Error("the index still serves queries")
	}
	if damage := b.batch.FieldIndexes().TakeDamage(); !errors.Is(damage, fieldindex.ErrDamaged) || strings.Contains(damage.Error(), "r/2") {
		t.Errorf("the damage is %v", damage)
	}
	settleFieldIndexes(t, b.batch, indexes, 0, 1)
	rebuilt := e.View()
	defer rebuilt.Close()
	checkServedEntries(t, rebuilt, indexes, 0)
	if !servesQueries(rebuilt, 1, 0) {
		t.Error("the index is not built again")
	}
}

// TestScrubFindsEveryWrongRecord deletes or alters each record of the indexes in turn, and also a value behind their back.
func TestScrubFindsEveryWrongRecord(t *testing.T) {
	e := memdb.New()
	smallIndex(t, e)
	item := layout.AppendItem(nil, &layout.Item{Version: 1, Inline: []byte(`{"name":"Other"}`)})
	damages := [][2][]byte{{layout.AppendItemKey(nil, 0, []byte("r/2")), item}, {layout.AppendItemKey(nil, 0, []byte("r/4")), item}}
	for _, key := range fieldRecords(t, e) {
		damages = append(damages, [2][]byte{key, nil}, [2][]byte{key, {7, 7}})
		if inIndexBucket(layout.BucketFieldEntry)(key) {
			damages = append(damages, [2][]byte{append(slices.Clone(key), '!'), {0, 0}})
		}
	}
	for _, d := range damages {
		e := memdb.New()
		smallIndex(t, e)
		overwrite(t, e, d[0], d[1])
		v := e.View()
		if err := scrubFieldIndexes(v); !errors.Is(err, fieldindex.ErrDamaged) || strings.Contains(err.Error(), "Secret") {
			t.Errorf("with %q at %q the scrub says: %v", d[1], d[0], err)
		}
		v.Close()
	}
}

// An outdated entry has the length of the right one if its field is a time, a boolean, or a text such as a state.
func TestScrubFindsAWrongEntryOfTheRightLength(t *testing.T) {
	e := memdb.New()
	smallIndex(t, e)
	records := fieldRecords(t, e)
	entry := records[slices.IndexFunc(records, inIndexBucket(layout.BucketFieldEntry))]
	overwrite(t, e, entry, nil)
	overwrite(t, e, bytes.Replace(entry, []byte("Secret"), []byte("Former"), 1), []byte{0, 0})
	v := e.View()
	defer v.Close()
	if err := scrubFieldIndexes(v); !errors.Is(err, fieldindex.ErrDamaged) {
		t.Errorf("the scrub says: %v", err)
	}
}

// TestWritesReadNoOldValue overwrites and deletes records whose chunks cannot be read.
func TestWritesReadNoOldValue(t *testing.T) {
	e := &lossyEngine{Engine: memdb.New()}
	b, indexes := smallIndex(t, e)
	long := append(bytes.Repeat([]byte(" "), 3*engine.MaxValueBytes), `{"name":"long"}`...)
	b.apply(0, &command.Command{Kind: command.KindPut, Key: []byte("r/1"), Value: long})
	b.apply(0, &command.Command{Kind: command.KindPut, Key: []byte("r/2"), Value: long})
	b.commit()
	e.lost = func(key []byte) bool { return layout.Bucket(key[layout.PrefixBytes-1]) == layout.BucketItemChunk }
	b.apply(0, &command.Command{Kind: command.KindPut, Key: []byte("r/1"), Value: []byte(`{}`)})
	b.apply(0, &command.Command{Kind: command.KindDelete, Key: []byte("r/2")})
	b.commit()
	v := e.View()
	defer v.Close()
	checkServedEntries(t, v, indexes, 0)
	if !servesQueries(v, 1, 0) {
		t.Errorf("the index was discarded: %v", b.batch.FieldIndexes().TakeDamage())
	}
}

// TestPutOutsideIndexesCostsNothing compares an engine with indexes and one without by their reads and allocations.
func TestPutOutsideIndexesCostsNothing(t *testing.T) {
	cost := func(withIndexes bool) (reads int, allocations float64) {
		e := &lossyEngine{Engine: memdb.New()}
		b, indexes := smallIndex(t, e)
		if !withIndexes {
			indexes = nil
		}
		settleFieldIndexes(t, b.batch, indexes, 0, 1)
		p, put := b.replicas[0].p, command.Append(nil, &command.Command{Kind: command.KindPut, Key: []byte("plain"), Value: []byte(`{}`)})
		apply := func() {
			_, err := b.batch.Apply(p, p.Meta().Applied+1, 1, put)
			check(t, errors.Join(err, b.batch.Commit()))
		}
		apply()
		e.lost = func(key []byte) bool {
			if layout.PartitionRange(layout.IndexPartition).Contains(key) {
				t.Errorf("the put reads %q", key)
			}
			return false
		}
		apply()
		e.lost = func([]byte) bool {
			reads++
			return false
		}
		allocations = testing.AllocsPerRun(100, apply)
		return reads, allocations
	}
	reads, allocations := cost(true)
	if wantReads, wantAllocations := cost(false); reads != wantReads || allocations > wantAllocations {
		t.Errorf("%d reads and %v allocations, without indexes %d and %v", reads, allocations, wantReads, wantAllocations)
	}
}

// largestDeletion returns a batcher whose partition 0 has the longest keys and entries in eight indexes, and the largest transaction that
// deletes them.
func largestDeletion(t *testing.T, e engine.Engine, keys int) (*batcher, []*fieldindex.Index, *command.Command) {
	b := newBatcher(t, e)
	var indexes []*fieldindex.Index
	for id := range fieldindex.ID(fieldindex.MaxCovering) {
		indexes = append(indexes, newFieldIndex(t, id+1, "{t}", "/a", "/a", "/a", "/a"))
	}
	check(t, storage.CreateIndex(e))
	settleFieldIndexes(t, b.batch, indexes, 0, 1)
	value := []byte(`{"a":"` + strings.Repeat(`\u0000`, fieldindex.OrderedTextBytes+1) + `"}`)
	var ranges []command.TxnOp
	for r := range command.MaxTxnRanges {
		prefix := fmt.Sprintf("{t}%02d/", r)
		ranges = append(ranges, onRange(command.OpDeleteRange, prefix, command.Range{}))
		for i := range keys / command.MaxTxnRanges {
			b.apply(0, &command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "%s%0*d", prefix, command.MaxKeyBytes-len(prefix), i), Value: value})
		}
	}
	b.commit()
	return b, indexes, rangeTxn(command.KindSingle, 1, ranges...)
}

// TestEntriesOverflowTheirBatch deletes so many records in one transaction that their entries need several batches. No query may read
// the partition in between, and no rebuild may start. After a crash between any two of the batches, only that partition is reconciled.
func TestEntriesOverflowTheirBatch(t *testing.T) {
	keys := tier.Pick(640, 3200) // 3,200 nearly fill the 8.75 MiB of a transaction
	disk := memdb.NewDisk()
	inner, err := disk.Open(memdb.Options{MaxBatchBytes: 20_124_466}) // as on a node
	check(t, err)
	e := &observedEngine{Engine: inner, committed: func(engine.View) {}}
	b, indexes, deletion := largestDeletion(t, e, keys)
	var states []engine.View
	e.committed = func(engine.View) { states = append(states, inner.View()) }
	if reply := b.apply(0, deletion).Txn; reply.Vote.Then.Failed != nil || b.replicas[0].p.Meta().Keys != 0 {
		t.Fatalf("the transaction has left %d keys: %s", b.replicas[0].p.Meta().Keys, renderReply(reply))
	}
	b.commit()
	if len(states) < 3 {
		t.Fatalf("the entries took %d batches, want at least 3", len(states))
	}
	for i, v := range states {
		overflowed, err := indexing.NewReader(v).Check(1, []ring.PartitionID{0, 1})
		if last := i == len(states)-1; err != nil || last && overflowed != nil || !last && !slices.Equal(overflowed, []ring.PartitionID{0}) {
			t.Errorf("after batch %d of %d the partitions %v have overflowed: %v", i+1, len(states), overflowed, err)
		}
		if i == 0 || i == len(states)-2 {
			checkRecovery(t, v, indexes)
		}
		v.Close()
	}
	if steps := settleFieldIndexes(t, b.batch, indexes, 0, 1); steps > 0 || !indexComplete(e) || len(fieldRecords(t, e)) != 2*len(indexes) {
		t.Errorf("without a crash: %d steps, key index complete: %t, %d records", steps, indexComplete(e), len(fieldRecords(t, e)))
	}
}

// checkRecovery starts from a state in which partition 0 has no items, but has overflowed.
func checkRecovery(t *testing.T, state engine.View, indexes []*fieldindex.Index) {
	e := memdb.New()
	check(t, state.Scan(nil, nil, false, func(k, value []byte) (bool, error) {
		b := e.Batch()
		return true, errors.Join(b.Set(k, value), b.Commit())
	}))
	b := storage.NewBatch(e)
	check(t, b.FieldIndexes().Adopt(indexes, feature.Newest, nil))
	if pending := b.FieldIndexes().Pending(false); !slices.Equal(pending, []ring.PartitionID{0}) {
		t.Errorf("after the crash the partitions %v are pending, want only 0", pending)
	}
	settleFieldIndexes(t, b, indexes, 0, 1)
	if left := fieldRecords(t, e); len(left) != 2*len(indexes) {
		t.Errorf("after the crash %d records are left, want only the state and the definition of each index", len(left))
	}
}
