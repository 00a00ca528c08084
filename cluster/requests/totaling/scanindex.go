package totaling

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/indexing"
)

// indexScan is a scan of a range of an index.
type indexScan struct {
	*scan
	selected fieldindex.Span
	misfits  []fieldindex.Span // where the records lie that might match
	led      executor.PartitionSet
	fields   [][]byte // of the present entry
}

func (s *scan) scanIndex() error {
	if err := s.checkEntries(); err != nil {
		return err
	}
	low, high, err := s.Index.Bounds(s.Query)
	if err != nil {
		return err
	}
	x := indexScan{scan: s, selected: fieldindex.Span{Low: low, High: high}, misfits: s.Index.MisfitSpans(s.Query)}
	x.fields = make([][]byte, len(s.Index.Fields))
	for _, p := range s.Partitions {
		x.led.Add(p)
	}
	if err := x.addSelected(); err != nil {
		return err
	}
	if err := x.findMisfits(); !errors.Is(err, errEnoughMisfits) {
		return err
	}
	return nil
}

// checkEntries returns an error unless the view has all entries of its records, with the unfit fields apart from null.
func (s *scan) checkEntries() error {
	entries := indexing.NewReader(s.View)
	overflowed, err := entries.Check(s.Index.ID, s.Partitions)
	if err != nil {
		return err
	}
	if len(overflowed) > 0 { // this view will never get the rest
		return errRepeat
	}
	encoding, err := entries.Encoding(s.Index.ID)
	if err == nil && encoding != indexing.Current {
		return fieldindex.ErrBuilding
	}
	return err
}

// eachEntry visits the keys of the entries in a span, and sets x.fields for each. It skips the keys of Writes, because their entries are
// those of the old values.
func (x *indexScan) eachEntry(span fieldindex.Span, visit func(key []byte) error) error {
	return indexing.Scan(x.View, x.Index.ID, span.Low, span.High, false, func(position []byte, p ring.PartitionID) (bool, error) {
		if err := x.step(keyWork); err != nil || !x.led.Has(p) {
			return true, err
		}
		key := x.Index.Split(position, x.fields)
		if len(key) == 0 {
			return false, fmt.Errorf("%w: an entry of partition %d does not decode", fieldindex.ErrDamaged, p)
		}
		if x.written[string(key)] {
			return true, nil
		}
		x.reading = p
		return true, visit(key)
	})
}

// eachWriteIn visits the records of Writes whose new values belong into one of some spans.
func (x *indexScan) eachWriteIn(spans []fieldindex.Span, visit func(key, value []byte, contentType string) error) error {
	var encoder fieldindex.Encoder
	return x.eachWrite(func(key, value []byte, contentType string) (err error) {
		encoder.Encode([]*fieldindex.Index{x.Index}, value, contentType, func(_ *fieldindex.Index, fields []byte, _ bool) {
			position := slices.Concat(fields, key)
			if slices.ContainsFunc(spans, func(s fieldindex.Span) bool { return s.Contains(position) }) {
				err = visit(key, value, contentType)
			}
		})
		return err
	})
}

// addSelected reads no record if its entry has all fields of the plan.
func (x *indexScan) addSelected() error {
	cover, covered := x.Plan.CoverBy(x.Index)
	add := x.add
	err := x.eachEntry(x.selected, func(key []byte) error {
		if !covered || !x.row.ReadEntry(cover, x.fields) {
			x.work += readWork
			return x.records.Indexed(x.reading, key, add)
		}
		if live, err := x.isLive(key); !live {
			return err
		}
		return x.table.Add(key, x.row)
	})
	if err != nil {
		return err
	}
	return x.eachWriteIn([]fieldindex.Span{x.selected}, add)
}

// isLive reports whether the key of an entry has not expired. Its entry stays until the key is purged.
func (x *indexScan) isLive(key []byte) (bool, error) {
	_, hasExpired, err := x.records.Live(x.reading)
	if err != nil || !hasExpired {
		return err == nil, err
	}
	x.work += readWork
	return x.records.Has(x.reading, key)
}

func (x *indexScan) findMisfits() error {
	suspect := x.suspect
	for _, span := range x.misfits {
		if err := x.eachEntry(span, func(key []byte) error { return x.records.Indexed(x.reading, key, suspect) }); err != nil {
			return err
		}
	}
	return x.eachWriteIn(x.misfits, suspect)
}
