package clienttest

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/cluster/requests/indexes"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/indexing"
)

// CreateIndex builds an index at once, so no query meets a build.
func (s *store) CreateIndex(_ context.Context, d fieldindex.Definition) (created bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastIndex++
	x, err := fieldindex.New(s.lastIndex, d)
	if err != nil {
		return false, err
	}
	set, created, err := s.indexes.Add(x)
	if err != nil {
		return false, err
	}
	s.adopt(set)
	return created, nil
}

// DropIndex undoes CreateIndex.
func (s *store) DropIndex(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	set, _ := s.indexes.Drop(name)
	s.adopt(set)
	return nil
}

// adopt gives the engine exactly the entries of a set. From then on each batch maintains them.
func (s *store) adopt(set fieldindex.Set) {
	s.indexes = set
	keeper := storage.NewBatch(s.engine).FieldIndexes()
	stored := func() []ring.PartitionID { return []ring.PartitionID{only} }
	for must(keeper, keeper.Adopt(set.Indexes, feature.Newest, stored)).Clearing() { // a new engine maintains no index yet
		must(keeper.Clear())
	}
	for _, dropped := range []bool{false, true} {
		for len(keeper.Pending(dropped)) > 0 {
			must(keeper.Reconcile(only, dropped))
		}
	}
}

// ListIndexes returns all indexes with their sizes and misfits.
func (s *store) ListIndexes(context.Context) (all []fieldindex.Status, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.engine.View()
	defer v.Close()
	bytes := must(indexing.NewReader(v).Usage(only))
	for _, x := range s.indexes.Indexes {
		misfits := must(indexes.CountMisfits(v, x, []ring.PartitionID{only}))
		all = append(all, fieldindex.Status{Definition: x.Definition, HasBeenReady: true, Bytes: bytes[x.ID], Misfits: misfits})
	}
	return all, nil
}

// FindIndex returns the index with a name.
func (s *store) FindIndex(_ context.Context, name string, _ fieldindex.ID) (*fieldindex.Index, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := s.indexes.Named(name); x != nil {
		return x, nil
	}
	return nil, fieldindex.ErrNotFound
}

// QueryIndex is List in the order of an index.
func (s *store) QueryIndex(_ context.Context, x *fieldindex.Index, q listing.List) (listing.Page, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.indexes.WithID(x.ID) == nil {
		return listing.Page{}, fieldindex.ErrNotFound
	}
	return s.query(x, q)
}

func (s *store) query(x *fieldindex.Index, q listing.List) (listing.Page, error) {
	v := s.engine.View()
	defer v.Close()
	o := storage.ScanOptions{Start: q.Start, End: q.End, Limit: q.Limit, MaxBytes: q.MaxBytes, KeysOnly: q.KeysOnly, Reverse: q.Reverse}
	q.Filter.Apply(&o, listing.MaxExamined)
	all := func(ring.PartitionID) bool { return true }
	found, next, err := storage.ScanFieldIndex(v, x, storage.IndexScanOptions{ScanOptions: o, Partitions: all})
	page := listing.Page{Next: next}
	for i := range found {
		it := &found[i].Item
		it.Key = x.KeyAt(it.Key)
		page.Items = append(page.Items, s.item(it))
	}
	if q.Reverse {
		slices.Reverse(page.Items)
	}
	if err == nil && q.Filter != nil {
		page.Misfits, err = indexes.FindMisfits(v, x, all, q.Filter)
	}
	page.TakeMisfits(func(it *listing.Item) []byte { return it.Key })
	return page, err
}
