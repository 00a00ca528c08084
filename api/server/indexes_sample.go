package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// The sample of a new index comes from both ends of its prefix, because a field may be only in the oldest or in the newest records.
const (
	// minSample is the number of records from which on a field that none has counts as misspelled.
	minSample = 20
	// The sample has up to sampleOfEnd records of each end. It reads them in at most samplePages pages, so that even the largest values
	// reach minSample.
	sampleOfEnd     = 100
	samplePages     = minSample / 2
	samplePageBytes = 1 << 20
)

// checkSpelling refuses a new index with a field that no sampled record has, unless that field is optional. Such an index would answer
// each query with nothing.
//
// It leaves the index alone if the sample cannot be read in half of the request's time: a create does not depend on the partitions.
func (h *indexHandler) checkSpelling(ctx context.Context, d *fieldindex.Definition, fields []api.IndexField) error {
	if _, err := h.store.FindIndex(ctx, d.Name, 0); !errors.Is(err, fieldindex.ErrNotFound) {
		return err // the create is a repetition, or a conflict
	}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.RequestTimeout/2)
	defer cancel()
	s := sample{read: h.store.List, rest: listing.List{Prefix: d.Prefix, Start: d.Prefix, End: prefixEnd(string(d.Prefix))}}
	s.memory.Context = ctx
	s.memory.Claim.Pool = h.bodies.memory.Clients
	defer s.memory.Claim.Release()
	s.unseen = slices.DeleteFunc(slices.Clone(fields), func(f api.IndexField) bool { return f.Optional })
	if !s.readEnd(false) || !s.readEnd(true) || len(s.unseen) == 0 || s.records < minSample {
		return nil
	}
	const detail = `is %.80q, which none of %d sampled records has; check its spelling. If only some or later records have it, ` +
		`declare it optional: "optional":true`
	where := fmt.Sprintf("/fields/%d/field", slices.Index(fields, s.unseen[0]))
	return &api.InvalidError{Where: where, Detail: fmt.Sprintf(detail, s.unseen[0].Field, s.records)}
}

// sample looks for fields in some records. It holds one page at a time.
type sample struct {
	read   pageReader
	memory budget.Context
	rest   listing.List // the range that is not read yet
	ended  bool         // that range is empty

	records int
	unseen  []api.IndexField // the fields that no record has had so far
}

// readEnd samples the first records that are left, or with reverse the last ones. It returns false if a page cannot be read.
func (s *sample) readEnd(reverse bool) bool {
	enough := s.records + sampleOfEnd
	for range samplePages {
		if s.ended || s.records >= enough || len(s.unseen) == 0 {
			break
		}
		q := s.rest
		q.Limit, q.MaxBytes, q.Reverse = enough-s.records, samplePageBytes, reverse
		s.memory.Claim.Release()
		page, err := listPage(&s.memory, s.read, q, new(int64))
		if err != nil {
			return false
		}
		for i := range page.Items {
			s.add(&page.Items[i])
		}
		s.ended = page.Next == nil
		if reverse {
			s.rest.End = page.Next
		} else {
			s.rest.Start = page.Next
		}
	}
	return true
}

func (s *sample) add(record *listing.Item) {
	s.records++
	if fieldindex.MayBeJSON(record.ContentType) {
		s.unseen = slices.DeleteFunc(s.unseen, func(f api.IndexField) bool {
			_, err := jsondoc.Lookup(record.Value, []byte(f.Field))
			return err == nil
		})
	}
}
