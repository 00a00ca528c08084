package executor

import (
	"context"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/engine"
)

// AwaitPrepared waits for the transactions that now hold a part of [start, end) exclusively in the partitions of l. A view that is opened
// afterwards has their outcomes. A nil end means no bound. It needs one request to the worker for each partition with exclusive locks.
//
// It may add to l.Refused: with a *worker.PreparedError if a transaction takes too long.
func (e *Executor) AwaitPrepared(ctx context.Context, l *Leaderships, start, end []byte) error {
	wait := ctx
	if until, ok := ctx.Deadline(); ok { // the worker ends a wait only at a tick, and its error must arrive in time
		var cancel context.CancelFunc
		wait, cancel = context.WithDeadline(ctx, until.Add(-min(e.loop.tick, time.Until(until)*3/4)))
		defer cancel()
	}
	c := e.readSpan(wait, l, &engine.KeyRange{Start: start, End: end}, true)
	err := c.awaitAll(ctx, func(*request) {})
	*l = c.Leaderships
	return err
}

// readSpan begins a read of a span in each partition of l that has exclusive locks.
func (e *Executor) readSpan(ctx context.Context, l *Leaderships, span *engine.KeyRange, await bool) confirmation {
	c := confirmation{e: e, Leaderships: *l}
	for i := range l.replicas {
		r := &l.replicas[i]
		if r.locks.Empty() || !slices.Contains(l.asked, r.partition) || l.Refuses(r.partition) {
			continue
		}
		q := e.newRequest(r.partition, worker.Read)
		q.Op.Span, q.Op.AwaitSpan, q.Op.Term = span, await, r.term
		c.add(q, e.begin(ctx, q))
	}
	return c
}
