package totaling

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/totals"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// Source is a node's part of one point in time.
type Source struct {
	View       engine.View
	Partitions []ring.PartitionID // that the node leads, ascending
	// Writes replace keys of the view. They belong to transactions that have committed, but not yet in the view.
	Writes []rangecut.Write
	// Pause is called after about every 100 µs of work, with the table so far. Its error ends the scan. It may be nil.
	Pause func(*totals.Table) error
	// Corrupt is called with an engine.ErrCorrupt and its partition. It may be nil.
	Corrupt func(ring.PartitionID, error)
}

// scan computes the part of a total that one Source has.
type scan struct {
	Request
	Source
	table   *totals.Table
	row     *totals.Row
	records *storage.Records
	written map[string]bool  // the keys of Writes
	reading ring.PartitionID // the partition that was read last
	work    int              // since the last Pause
}

// The work of a scan is counted in bytes of values. The other steps cost about as much as so many.
const (
	keyWork   = 32
	readWork  = 256 // of finding a record by its key
	pauseWork = 64 << 10
)

// Scan computes the part of a total that a Source has. After an error the table has only what was scanned until then.
//
// Errors: those of Pause, of the engine and of a totals.Table. With an index also fieldindex.ErrBuilding, fieldindex.ErrDamaged, and
// errRepeat.
func Scan(req Request, from Source) (*totals.Table, error) {
	s := &scan{Request: req, Source: from, table: req.Plan.NewTable(), row: req.Plan.NewRow(), records: storage.NewRecords(from.View)}
	s.written = make(map[string]bool, len(s.Writes))
	for i := range s.Writes {
		s.written[string(s.Writes[i].Key)] = true
	}
	var err error
	switch {
	case s.Index != nil:
		err = s.scanIndex()
	case s.Plan.OnlyCounts():
		err = s.countKeys()
	default:
		err = s.scanKeys()
	}
	if errors.Is(err, engine.ErrCorrupt) && s.Corrupt != nil {
		s.Corrupt(s.reading, err)
	}
	return s.table, err
}

// step counts work, and pauses when it is time.
func (s *scan) step(work int) error {
	s.work += work
	if s.work < pauseWork || s.Pause == nil {
		return nil
	}
	s.work = 0
	return s.Pause(s.table)
}

// add adds a record of the selection to the table.
func (s *scan) add(key, value []byte, contentType string) error {
	s.row.Read(value, contentType)
	if err := s.table.Add(key, s.row); err != nil {
		return err
	}
	return s.step(keyWork + len(value))
}

// eachWrite visits the records that Writes have stored.
func (s *scan) eachWrite(visit storage.RecordFunc) error {
	for i := range s.Writes {
		if w := &s.Writes[i]; !w.Deleted {
			if err := visit(w.Key, w.Value, w.ContentType); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *scan) scanKeys() error {
	unlessWritten := func(key, value []byte, contentType string) error {
		if s.written[string(key)] {
			return nil
		}
		return s.add(key, value, contentType)
	}
	for _, s.reading = range s.Partitions {
		if err := s.records.Range(s.reading, s.Start, s.End, unlessWritten); err != nil {
			return err
		}
	}
	return s.eachWrite(s.add)
}

// excepted reports whether a key has one of the prefixes in Except.
func (s *scan) excepted(key []byte) bool {
	return slices.ContainsFunc(s.Except, func(prefix []byte) bool { return bytes.HasPrefix(key, prefix) })
}

// suspect notes a record with an unfit field that the selection uses, unless the filter excludes it.
func (s *scan) suspect(key, value []byte, contentType string) error {
	if passes, _ := s.row.Filter(value, contentType); passes {
		s.table.Misfits.Add(key)
	}
	if s.table.Misfits.Count == fieldindex.MaxMisfits {
		return errEnoughMisfits
	}
	return s.step(readWork + len(value))
}

// errEnoughMisfits ends the search for misfits when their counting stops.
var errEnoughMisfits = errors.New("enough misfits")
