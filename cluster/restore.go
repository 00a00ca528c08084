package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/transfer"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
)

const (
	restoreLimit = 10 * time.Minute // of attempts that fail at once; a copy may take as long as it needs
	restorePause = 200 * time.Millisecond

	yieldAttempts = 250 // 5 s
)

// restorer replaces damaged replicas of this node by copies of their leaders' state. Votes and entries in the raft log stay.
type restorer struct {
	*localNode
	router    *router.Router
	executor  *executor.Executor
	snapshots *transfer.Service
}

// repair makes one attempt to restore the replica of p, and returns nil once it is healthy. A snapshot of raft may have made it so.
func (r *restorer) repair(ctx context.Context, p ring.PartitionID) error {
	damaged := func(w *worker.Worker) bool { return w.Damaged(p) }
	if is, err := executor.Ask(ctx, r.executor, damaged); err != nil || !is {
		return err
	}
	if err := r.try(ctx, p, nil); err != nil {
		return err
	}
	if err := r.wait(ctx, p); err != nil {
		return err
	}
	is, err := executor.Ask(ctx, r.executor, damaged)
	if is {
		return fmt.Errorf("partition %d is damaged again after it was restored", p)
	}
	return err
}

// restoreFrom replaces the replica of p by a copy from one of the nodes, once that one leads.
func (r *restorer) restoreFrom(ctx context.Context, p ring.PartitionID, nodes []ring.NodeID) error {
	for failing := time.Duration(0); ; failing += restorePause {
		start := time.Now()
		err := r.try(ctx, p, nodes)
		if err == nil {
			return r.wait(ctx, p)
		}
		r.logger.Debug("restore replica", "partition", p, "err", err)
		if failing += min(time.Since(start), r.cfg.stallTimeout); failing > restoreLimit {
			return fmt.Errorf("restore partition %d: %w", p, err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("restore partition %d: %w", p, err)
		case <-time.After(restorePause):
		}
	}
}

// try fetches a copy from the leader of p and begins to install it. The leader must be one of the nodes. If they are nil, any leader
// will do, and without a leader any healthy replica.
func (r *restorer) try(ctx context.Context, p ring.PartitionID, nodes []ring.NodeID) error {
	// The router would not do: it knows no leaders while the cluster state is lost.
	from, err := executor.Ask(ctx, r.executor, func(w *worker.Worker) ring.NodeID { return w.Leader(p) })
	if err != nil {
		return err
	}
	if from == 0 && nodes == nil {
		return r.copyFromAny(ctx, p)
	}
	if from == 0 || from == r.self() {
		return fmt.Errorf("%w: no other node leads it", worker.ErrCannotRestore)
	}
	if nodes != nil && !slices.Contains(nodes, from) {
		return fmt.Errorf("%w: its leader, node %d, differs as well", worker.ErrCannotRestore, from)
	}
	return r.copyFrom(ctx, p, from)
}

// copyFromAny asks the nodes that may have a replica of p until one gives a copy. The group may be unable to elect a leader until then:
// a replica that has lost its configuration cannot campaign, and refuses to vote for one with a shorter log.
func (r *restorer) copyFromAny(ctx context.Context, p ring.PartitionID) error {
	err := fmt.Errorf("%w: no other node is known to have a replica", worker.ErrCannotRestore)
	for asked := []ring.NodeID{}; err != nil; {
		from := r.router.Pick(p, true, len(asked))
		if from == 0 || slices.Contains(asked, from) {
			break
		}
		if asked = append(asked, from); from != r.self() {
			err = r.copyFrom(ctx, p, from)
		}
	}
	return err
}

// copyFrom fetches a copy of p from a node, and begins to install it.
func (r *restorer) copyFrom(ctx context.Context, p ring.PartitionID, from ring.NodeID) error {
	unpin, err := executor.Ask(ctx, r.executor, func(w *worker.Worker) func() { return w.PinLog(p) })
	if err != nil {
		return err
	}
	defer r.executor.Do(func(*worker.Worker) { unpin() })
	f, m, err := r.snapshots.Fetch(ctx, p, from)
	if err != nil {
		return err
	}
	if err := r.yield(ctx, p); err != nil {
		f.Remove()
		return err
	}
	refused, err := executor.Ask(ctx, r.executor, func(w *worker.Worker) error { return w.Restore(p, f, m) })
	if err != nil {
		return err // a file that stays is removed at the next start
	}
	return refused
}

// yield returns once this node does not lead p. It may have won an election during a long copy.
func (r *restorer) yield(ctx context.Context, p ring.PartitionID) error {
	for range yieldAttempts {
		leading, err := executor.Ask(ctx, r.executor, func(w *worker.Worker) bool { return w.TransferLeadership(p) })
		if err != nil || !leading {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(restorePause / 10):
		}
	}
	return fmt.Errorf("%w: no other node takes the leadership", worker.ErrCannotRestore)
}

// wait returns when the worker has installed the copy of p.
func (r *restorer) wait(ctx context.Context, p ring.PartitionID) error {
	for {
		installing, err := executor.Ask(ctx, r.executor, func(w *worker.Worker) bool { return w.Restoring(p) })
		if err != nil {
			return err
		}
		if !installing {
			return nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(restorePause / 10):
		}
	}
}
