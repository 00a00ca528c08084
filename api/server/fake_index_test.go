package server_test

import (
	"context"

	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/totaling"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/totals"
)

// A fakeStore has an empty index of any name, for the prefix a/. Creates and drops change nothing.

func (f *fakeStore) CreateIndex(ctx context.Context, _ fieldindex.Definition) (bool, error) {
	return true, f.enter(ctx, "create index")
}

func (f *fakeStore) DropIndex(ctx context.Context, _ string) error { return f.enter(ctx, "drop index") }

func (f *fakeStore) ListIndexes(ctx context.Context) ([]fieldindex.Status, error) {
	return nil, f.enter(ctx, "list indexes")
}

func (f *fakeStore) FindIndex(_ context.Context, name string, _ fieldindex.ID) (*fieldindex.Index, error) {
	return fieldindex.New(1, fieldindex.Definition{Name: name, Prefix: []byte("a/"), Fields: []fieldindex.Field{{Pointer: "/n", Type: fieldindex.Text}}})
}

func (f *fakeStore) QueryIndex(ctx context.Context, _ *fieldindex.Index, _ listing.List) (listing.Page, error) {
	return listing.Page{}, f.enter(ctx, "query")
}

func (f *fakeStore) Total(ctx context.Context, req totaling.Request) (*totals.Table, error) {
	return req.Plan.NewTable(), f.enter(ctx, "total")
}
