package executor

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// Reserve reserves keys of a group that this node leads, and returns a view, which the caller must close. It does not confirm the
// leadership, so the view may be outdated.
func (e *Executor) Reserve(ctx context.Context, p ring.PartitionID, what worker.ReservedKeys, which worker.Reservation) (v engine.View, err error) {
	e.samples.read(p, what.Keys...)
	r := e.newRequest(p, worker.Read)
	r.Op.Keys, r.Op.ReservePrefixes = what.Keys, what.Prefixes
	r.Op.Exact, r.Op.Reserve = true, &which
	err = e.run(ctx, r, func() { v = r.Op.View })
	return v, err
}
