package totaling

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/totals"
	"github.com/ringkv/ringkv/ring"
)

// partLocal computes this node's part of a total.
func (t *Totaler) partLocal(ctx context.Context, _ ring.PartitionID, part partRequest) (resp partResponse, _ error) {
	req, err := part.request()
	if err != nil {
		return resp, router.ErrMalformed
	}
	table, err := t.compute(ctx, req, &part)
	if errors.Is(err, listing.ErrNoView) {
		err = errRepeat
	}
	resp.ending = slices.IndexFunc(endings(), func(ending error) bool { return errors.Is(err, ending) })
	if resp.ending < 0 {
		return partResponse{}, t.cfg.Refusal(req.Index, err)
	}
	if resp.failure() == nil {
		resp.table = table.Append(nil)
	}
	return resp, nil
}

// compute waits for a turn, and scans the view. It ends early if the first node gives up, and so closes the view.
func (t *Totaler) compute(request context.Context, req Request, part *partRequest) (table *totals.Table, _ error) {
	ctx, cancel := context.WithTimeoutCause(request, part.Within, errPartTimedOut)
	defer cancel()
	err := t.cfg.Lister.ReadSnapshot(ctx, part.View, func(ctx context.Context, v *rangecut.View) (err error) {
		if t.computing.Acquire(ctx, 1) != nil {
			return context.Cause(ctx)
		}
		defer t.computing.Release(1)
		var memory tableMemory
		t.pacer.rest(ctx, time.Now()) // for the totals before this one
		began := time.Now()
		pause := func(table *totals.Table) error {
			if time.Since(began) >= sliceTime {
				t.pacer.rest(ctx, began)
				began = time.Now()
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return memory.take(ctx, table)
		}
		writes := v.Writes(rangeread.Range{Start: req.Start, End: req.End})
		table, err = Scan(req, Source{View: v.View, Partitions: part.Partitions, Writes: writes, Pause: pause, Corrupt: t.cfg.Corrupt})
		if !t.cfg.Idle() {
			t.pacer.charge(began)
		}
		return err
	})
	if table == nil && errors.Is(err, errPartTimedOut) {
		err = errNoTurn
	}
	return table, err
}

// tableMemory is what a request has taken for a table.
type tableMemory struct{ taken int64 }

// take takes what a table has grown by from the claim of ctx. It counts for a small part of the pool at most, because a total may last a
// minute, and must leave memory to other requests even on a small node. Error: budget.ErrExhausted.
func (m *tableMemory) take(ctx context.Context, table *totals.Table) error {
	claim := budget.Of(ctx)
	more := min(table.Memory(), claim.Limit()/(4*MaxRunning)) - m.taken
	if more <= 0 {
		return nil
	}
	m.taken += more
	return claim.Take(more)
}
