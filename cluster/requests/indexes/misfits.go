package indexes

import (
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
)

// CountMisfits counts the misfits of an index in some partitions of a view, up to fieldindex.MaxMisfits. The first ones of the whole index
// are among the first entries of every node. So the sum over all leaders reaches that limit, although each scan ends early.
func CountMisfits(v engine.View, x *fieldindex.Index, partitions []ring.PartitionID) (int, error) {
	if len(partitions) == 0 {
		return 0, nil
	}
	found, _, err := storage.ScanFieldIndex(v, x, misfitScan(fieldindex.AllMisfits(), setOf(partitions, nil).Has))
	return len(found), err
}

func misfitScan(span fieldindex.Span, selected func(ring.PartitionID) bool) storage.IndexScanOptions {
	o := storage.ScanOptions{Start: span.Low, End: span.High, Limit: fieldindex.MaxMisfits, KeysOnly: true}
	return storage.IndexScanOptions{ScanOptions: o, Partitions: selected}
}

// FindMisfits returns the records in the MisfitSpans of a filter that its conditions do not exclude. It examines a limited number, and
// takes the next record for a misfit if it has not seen all: a page may report too many, but is never silent. Errors: those of
// storage.ScanFieldIndex.
func FindMisfits(v engine.View, x *fieldindex.Index, selected func(ring.PartitionID) bool, f *listing.Filter) (m fieldindex.Misfits, _ error) {
	if len(f.MisfitSpans) > 1 { // most indexes have no misfit, which one seek tells
		if some, err := hasEntry(v, x, fieldindex.AllMisfits()); !some {
			return m, err
		}
	}
	for _, span := range f.MisfitSpans {
		o := misfitScan(span, selected)
		f.Apply(&o.ScanOptions, listing.MaxExamined/len(f.MisfitSpans))
		found, next, err := storage.ScanFieldIndex(v, x, o)
		for err == nil && len(found) == 0 && next != nil {
			o.Start, o.Limit, o.Filter = next, 1, nil
			found, next, err = storage.ScanFieldIndex(v, x, o)
		}
		for i := range found {
			m.Add(x.KeyAt(found[i].Key))
		}
		if err != nil || m.Count == fieldindex.MaxMisfits {
			return m, err
		}
	}
	return m, nil
}

func hasEntry(v engine.View, x *fieldindex.Index, span fieldindex.Span) (found bool, _ error) {
	err := indexing.Scan(v, x.ID, span.Low, span.High, false, func([]byte, ring.PartitionID) (bool, error) {
		found = true
		return false, nil
	})
	return found, err
}

// markUnconverted turns the items into misfits whose entries still follow the legacy rules, and so lie in the wrong place.
func markUnconverted(v engine.View, x *fieldindex.Index, found []storage.IndexedItem, selected func(ring.PartitionID) bool) error {
	var encoder fieldindex.Encoder
	records := storage.NewRecords(v)
	for i := range found {
		it := &found[i]
		selected(it.Partition) // it notes the partition, for an error
		err := records.Indexed(it.Partition, x.KeyAt(it.Key), func(_, value []byte, contentType string) error {
			if !encoder.BelongsAt(x, it.Key, value, contentType) {
				it.Misfit, it.Value, it.Omitted = true, nil, 0
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
