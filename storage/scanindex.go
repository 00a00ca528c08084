package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// ErrNoIndex is returned when a view has no complete key index, or a scan of it meets damage. The caller then scans each partition,
// which also tells whether a replica is damaged, and which.
var ErrNoIndex = errors.New("storage: no usable key index")

// defaultMaxEntries takes a millisecond or two to skip.
const defaultMaxEntries = 16 << 10

// maxFolderSteps is how many entries of a folder a scan steps over before it seeks behind them. A seek reads a block of each level, and
// costs more than so many steps. A folder of journals has very many small folders.
const maxFolderSteps = 64

// probeEvery limits the steps that are wasted on large folders. After two of them in a row a scan seeks at once, and steps only into each
// 16th folder, to notice when they are small again. A single large folder says little about the next one.
const probeEvery = 16

// IndexScanOptions are the options of ScanIndex.
type IndexScanOptions struct {
	ScanOptions
	// Partitions selects the partitions whose keys are returned. It is called for each entry.
	Partitions func(ring.PartitionID) bool
	// MaxEntries ends the scan after so many entries, selected or not. 0 means 16,384.
	MaxEntries int
}

// IndexedItem is an item with its partition.
type IndexedItem struct {
	Item
	Partition ring.PartitionID
}

// ScanIndex is Scan over several partitions at once. Its cost depends on the keys in the range, not on the number of partitions. It may
// stop with few items or none. The metadata partition is not indexed.
//
// A partition that is being installed or dropped shows some of its keys. The caller must rule that out, as Progress describes.
func ScanIndex(v engine.View, o IndexScanOptions) (items []IndexedItem, next []byte, err error) {
	s := newIndexScan(v, &o)
	switch phase := indexPhase(v); {
	case phase < layout.IndexComplete:
		return nil, nil, ErrNoIndex
	case phase == layout.IndexWithGroups && o.Definitions:
		entries := layout.DefinitionEntries(o.Start, o.End)
		err = v.Scan(entries.Start, entries.End, false, s.visitEntry)
	default:
		err = s.run(v, layout.IndexPartition, s.step)
	}
	return s.result(unusableIfCorrupt(err))
}

// PassIndex steps over so many entries of the key index in the range and the direction of o, and reads no item. It returns the number of
// entries that it has passed, and where a scan would continue; nil at the end of the range. Errors: as ScanIndex.
func PassIndex(v engine.View, o ScanOptions, entries int) (passed int, next []byte, err error) {
	if indexPhase(v) < layout.IndexComplete {
		return 0, nil, ErrNoIndex
	}
	s := newIndexScan(v, &IndexScanOptions{ScanOptions: o, MaxEntries: entries})
	err = s.run(v, layout.IndexPartition, func(k, _ []byte) (bool, error) { return s.admitEntry(k[layout.PrefixBytes:]), nil })
	return entries - s.left, s.next, unusableIfCorrupt(err)
}

func unusableIfCorrupt(err error) error {
	if errors.Is(err, engine.ErrCorrupt) {
		return fmt.Errorf("%w: %s", ErrNoIndex, err.Error())
	}
	return err
}

// indexScan is a running ScanIndex. It passes the items of the entries to a scan, and sets the scan's partition for each.
type indexScan struct {
	scan
	selected   func(ring.PartitionID) bool
	left       int // entries
	found      []IndexedItem
	thresholds map[ring.PartitionID]*layout.ExpiryThreshold // those that were read
	itemKey    []byte                                       // reused

	passing []byte // the folder whose remaining entries are skipped; empty if there is none
	steps   int    // over those entries
	large   int    // folders in a row that were large, or were taken for large
}

func newIndexScan(v engine.View, o *IndexScanOptions) indexScan {
	s := scan{liveReader: liveReader{r: v}, o: &o.ScanOptions}
	return indexScan{scan: s, selected: o.Partitions, left: cmp.Or(o.MaxEntries, defaultMaxEntries)}
}

// result returns the items in ascending order and where to continue, or else err.
func (s *indexScan) result(err error) (items []IndexedItem, next []byte, _ error) {
	if err != nil {
		return nil, nil, err
	}
	if s.o.Reverse {
		slices.Reverse(s.found)
	}
	return slices.Clip(s.found), s.next, nil
}

// admitEntry counts an entry, or ends the scan before it.
func (s *indexScan) admitEntry(at []byte) bool {
	if s.left <= 0 || s.full() {
		s.stopAt(at)
		return false
	}
	s.left--
	return true
}

// step is visitEntry, but does not seek behind a small folder.
func (s *indexScan) step(k, value []byte) (bool, error) {
	key := k[layout.PrefixBytes:]
	if len(s.passing) > 0 && bytes.HasPrefix(key, s.passing) {
		s.steps++
		if s.steps < maxFolderSteps {
			return true, nil
		}
		s.seek = PastFolder(s.passing, s.o.Reverse)
		return false, nil
	}
	more, err := s.visitEntry(k, value)
	if s.seek == nil || err != nil {
		return more, err
	}
	s.large++
	if s.steps < maxFolderSteps {
		s.large = 0
	}
	if s.large >= 2 && s.large%probeEvery != 0 {
		return false, nil
	}
	s.passing = append(s.passing[:0], s.o.Folders.Of(key)...)
	s.seek, s.steps = nil, 0
	return true, nil
}

func (s *indexScan) visitEntry(k, value []byte) (bool, error) {
	key := k[layout.PrefixBytes:]
	if !s.admitEntry(key) {
		return false, nil
	}
	id, err := layout.DecodeIndexEntry(value)
	if err != nil {
		return false, err
	}
	if !s.selected(id) || s.o.Definitions && !keyformat.IsDefinitionKey(key) {
		return s.skip(key), nil
	}
	s.itemKey = layout.AppendItemKey(s.itemKey[:0], id, key)
	record, err := s.r.Get(s.itemKey)
	if err != nil {
		return false, layout.Missing(err, id, key)
	}
	return s.visitItem(id, record)
}

// visitItem adds the item whose engine key is s.itemKey, unless it has expired.
func (s *indexScan) visitItem(id ring.PartitionID, record []byte) (bool, error) {
	known := s.thresholds[id]
	s.id, s.threshold = id, known
	more, err := s.visit(s.itemKey, record)
	if s.threshold != known {
		if s.thresholds == nil {
			s.thresholds = make(map[ring.PartitionID]*layout.ExpiryThreshold)
		}
		s.thresholds[id] = s.threshold
	}
	if len(s.items) > 0 {
		s.found, s.items = append(s.found, IndexedItem{s.items[0], id}), s.items[:0]
	}
	return more, err
}

// skip passes a key of a partition that is not selected, and reports whether the engine's scan goes on. A folder with a complete tag has
// all its keys in that partition, so the scan begins again behind it. Otherwise a few such folders would use up MaxEntries.
func (s *indexScan) skip(key []byte) bool {
	folder := s.o.Folders.Of(key)
	if !ring.HasTag(folder) {
		return true
	}
	s.seek = PastFolder(folder, s.o.Reverse)
	return false
}
