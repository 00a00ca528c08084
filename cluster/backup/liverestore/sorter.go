package liverestore

import (
	"cmp"
	"context"
	"io"
	"slices"
)

const (
	runBytes    = 8 << 20 // of the records that are sorted in memory
	recordBytes = 100     // the memory of a record beside its key and value
	mergeWidth  = 16      // runs that are merged at once; each holds one record in memory
)

// sorter is an external merge sort. A backup has its keys in no order, and neither a journal nor the list of all journals need fit into
// memory. Records with the same key keep their order, because a file for an import may repeat a key.
type sorter struct {
	pending []*record
	bytes   int // of pending
	data    *spill
	runs    []*io.SectionReader // of data, each in order
}

func newSorter(cfg *Config) *sorter { return &sorter{data: &spill{cfg: cfg}} }

func (s *sorter) add(r record) error {
	s.pending = append(s.pending, &r)
	s.bytes += len(r.Key) + len(r.ContentType) + len(r.Value) + recordBytes
	if s.bytes < runBytes {
		return nil
	}
	return s.writeRun()
}

func (s *sorter) writeRun() error {
	if len(s.pending) == 0 {
		return nil
	}
	slices.SortStableFunc(s.pending, compareRecords)
	start := s.data.size()
	for _, r := range s.pending {
		if err := s.data.append(r); err != nil {
			return err
		}
	}
	s.runs = append(s.runs, s.data.section(start))
	s.pending, s.bytes = nil, 0
	return s.data.flush()
}

// finish returns all records in order. They are valid until close.
func (s *sorter) finish(ctx context.Context) (*io.SectionReader, error) {
	err := s.writeRun()
	for err == nil && len(s.runs) > 1 {
		err = s.mergeRuns(ctx)
	}
	return s.data.section(0), err
}

// mergeRuns replaces the runs by fewer ones in a new file.
func (s *sorter) mergeRuns(ctx context.Context) error {
	old, runs := s.data, s.runs
	defer old.close()
	s.data, s.runs = &spill{cfg: old.cfg}, nil
	for some := range slices.Chunk(runs, mergeWidth) {
		start := s.data.size()
		if err := merge(ctx, some, s.data); err != nil {
			return err
		}
		s.runs = append(s.runs, s.data.section(start))
	}
	return s.data.flush()
}

// head is the first record of a run that a merge has not written yet.
type head struct {
	record
	rest *recordReader
	run  int
}

func compareHeads(a, b *head) int {
	return cmp.Or(compareRecords(&a.record, &b.record), cmp.Compare(a.run, b.run))
}

func merge(ctx context.Context, runs []*io.SectionReader, out *spill) error {
	var heads []*head // in order
	advance := func(h *head) (err error) {
		if h.rest.done() {
			return nil
		}
		if h.record, err = h.rest.next(); err != nil {
			return err
		}
		i, _ := slices.BinarySearchFunc(heads, h, compareHeads)
		heads = slices.Insert(heads, i, h)
		return ctx.Err()
	}
	for i, run := range runs {
		if err := advance(&head{rest: newRecordReader(run), run: i}); err != nil {
			return err
		}
	}
	for len(heads) > 0 {
		first := heads[0]
		heads = slices.Delete(heads, 0, 1)
		if err := out.append(&first.record); err != nil {
			return err
		}
		if err := advance(first); err != nil {
			return err
		}
	}
	return nil
}

func (s *sorter) close() { s.data.close() }
