package storage_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// scannedEngine calls a function for each key that a scan of a batch passes, and fails the scan with its error. Like an engine on disk, it
// also passes the keys that were deleted.
type scannedEngine struct {
	engine.Engine
	deleted [][]byte
	pass    func(key []byte) error
}

func (e *scannedEngine) Batch() engine.Batch { return scannedBatch{e.Engine.Batch(), e} }

type scannedBatch struct {
	engine.Batch
	e *scannedEngine
}

func (b scannedBatch) Delete(key []byte) error {
	b.e.deleted = append(b.e.deleted, slices.Clone(key))
	return b.Batch.Delete(key)
}

func (b scannedBatch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	if b.e.pass == nil {
		return b.Batch.Scan(start, end, keysOnly, fn)
	}
	passed := engine.KeyRange{Start: start, End: end}
	err := b.Batch.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		if err := b.e.pass(key); err != nil {
			return false, err
		}
		more, err := fn(key, value)
		if !more {
			passed.End = slices.Clone(key)
		}
		return more, err
	})
	for _, key := range b.e.deleted {
		if err == nil && passed.Contains(key) {
			err = b.e.pass(key)
		}
	}
	return err
}

// putRecords stores records of about 250 bytes in partition 0.
func putRecords(b *batcher, prefix string, records int) {
	value := fmt.Appendf(nil, `{"name":"n","note":%q}`, strings.Repeat("x", 220))
	for i := range records {
		b.apply(0, &command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "%s%05d", prefix, i), Value: value})
	}
	b.commit()
}

// A drop leaves a deleted reverse record for each record. A step of the next build must not step over all of them.
func TestStepAfterADropPassesFewKeys(t *testing.T) {
	const records = 3000
	e := &scannedEngine{Engine: memdb.New()}
	b := newBatcher(t, e)
	putRecords(b, "r/", records)
	settleFieldIndexes(t, b.batch, []*fieldindex.Index{newFieldIndex(t, 1, "r/", "/name")}, 0)
	settleFieldIndexes(t, b.batch, nil, 0)
	k, passed := b.batch.FieldIndexes(), 0
	other := []*fieldindex.Index{newFieldIndex(t, 2, "r/", "/name")}
	check(t, k.Adopt(other, feature.Newest, func() []ring.PartitionID { return []ring.PartitionID{0} }))
	e.pass = func([]byte) error {
		passed++
		return nil
	}
	if _, err := k.Reconcile(0, false); err != nil || passed > records/3 {
		t.Errorf("one step has passed %d keys: %v", passed, err)
	}
}

// Both backfills take several steps, and the damage is deep in the first. It is tried again, and ends once the damage is gone.
func TestBackfillPassesOverAnUnreadablePrefix(t *testing.T) {
	e := &scannedEngine{Engine: memdb.New()}
	b := newBatcher(t, e)
	putRecords(b, "a/", 1000)
	putRecords(b, "orders/", 1000)
	settleFieldIndexes(t, b.batch, nil, 0)
	indexes := []*fieldindex.Index{newFieldIndex(t, 1, "a/", "/name"), newFieldIndex(t, 2, "orders/", "/name")}
	k := b.batch.FieldIndexes()
	check(t, k.Adopt(indexes, feature.Newest, func() []ring.PartitionID { return []ring.PartitionID{0} }))
	lost := string(layout.AppendItemKey(nil, 0, []byte("a/00900")))
	e.pass = func(key []byte) error {
		if string(key) == lost {
			return engine.Corruptf("a key is lost")
		}
		return nil
	}
	for range 30 {
		if _, err := k.Reconcile(0, false); !errors.Is(err, engine.ErrCorrupt) {
			check(t, err)
		}
	}
	if k.Complete(1) || !k.Complete(2) {
		t.Fatalf("the index of a/ is complete: %t, that of orders/: %t", k.Complete(1), k.Complete(2))
	}
	e.pass = nil
	settleFieldIndexes(t, b.batch, indexes, 0)
	v := e.View()
	defer v.Close()
	checkServedEntries(t, v, indexes, 0)
}
