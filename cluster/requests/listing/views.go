package listing

import (
	"context"

	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// This file lends the views of snapshots to readers that compute something else than pages from them.

// OpenSnapshot opens views that together show a range as of one point in time during the call. All its keys begin with prefix. The caller
// must close the result. Errors: those of List with Snapshot.
func (r *Lister) OpenSnapshot(ctx context.Context, prefix []byte, keys rangeread.Range) (*SnapshotStream, error) {
	views := new(SnapshotStream)
	s := &snapshotRead{lister: r, partitions: r.partitionsOf(prefix), claim: budget.Of(ctx)}
	return views, s.untilLed(ctx, func() error { return views.open(ctx, s, keys) })
}

// Views returns the ID of the open views, and the nodes that have them.
func (s *SnapshotStream) Views() (id uint64, shares []rangeread.Share) { return s.id, s.shares }

// ReadSnapshot calls read with this node's view of a snapshot. The context of read ends with ErrNoView if the view's reader closes it.
// Errors: ErrNoView, and those of read.
func (r *Lister) ReadSnapshot(ctx context.Context, id uint64, read func(context.Context, *rangecut.View) error) error {
	return r.views.UseUntilClosed(ctx, id, read)
}
