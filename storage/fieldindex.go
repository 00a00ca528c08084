package storage

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
)

// FieldIndexes returns what maintains the field indexes of the batch's engine. The batch must be empty while its methods are called.
func (b *Batch) FieldIndexes() *indexing.Keeper { return b.fields }

// noteChanged tells the field indexes that the item of a key is written or deleted. It has no result, so no index can affect a command.
func (p *Partition) noteChanged(key []byte) {
	if p.checkpoint.fields != nil {
		p.checkpoint.fields.Note(p.id, key)
	} else {
		p.bypassedFields = true
	}
}

// ScanFieldIndex is ScanIndex in the order of a field index. Positions in x take the place of keys: in
// Start, in End, which must be set, in next, and in the Key of each item. It ignores Folders.
//
// The caller must have checked that x is complete in the selected partitions. It returns fieldindex.ErrDamaged if an entry cannot be read
// or has no item, and ErrCorrupt if an item of the partition that was selected last cannot be read.
func ScanFieldIndex(v engine.View, x *fieldindex.Index, o IndexScanOptions) (items []IndexedItem, next []byte, err error) {
	o.Folders = Folders{}
	s := newIndexScan(v, &o)
	err = indexing.Scan(v, x.ID, o.Start, o.End, o.Reverse, func(position []byte, id ring.PartitionID) (bool, error) {
		if !s.admitEntry(position) {
			return false, nil
		}
		if !s.selected(id) {
			return true, nil
		}
		key := x.KeyAt(position)
		s.itemKey, s.fieldBytes = layout.AppendItemKey(s.itemKey[:0], id, key), len(position)-len(key)
		record, err := v.Get(s.itemKey)
		if errors.Is(err, engine.ErrNotFound) {
			return false, errNoItem(id)
		}
		if err != nil {
			return false, err
		}
		found := len(s.found)
		more, err := s.visitItem(id, record)
		if len(s.found) > found {
			s.found[found].Key = slices.Clone(position)
		}
		return more, err
	})
	return s.result(err)
}
