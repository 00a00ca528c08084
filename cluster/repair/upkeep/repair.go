package upkeep

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/writeback"
)

const (
	repairLimit = 10 * time.Minute // of attempts that fail at once; a copy may take as long as it needs
	repairPause = 200 * time.Millisecond

	yieldAttempts = 250 // 5 s
)

// Repairer replaces damaged replicas of this node by copies of their leaders' state. Votes and entries in the raft log stay.
type Repairer struct {
	proc         *local.Process
	router       *router.Router
	executor     *executor.Executor
	snapshots    *transfer.Service
	engine       *writeback.Engine
	disk         *diskspace.Monitor
	stallTimeout time.Duration // of a copy
}

// NewRepairer returns a Repairer.
func NewRepairer(
	p *local.Process, r *router.Router, e *executor.Executor, s *transfer.Service, engine *writeback.Engine, d *diskspace.Monitor, stall time.Duration,
) *Repairer {
	return &Repairer{p, r, e, s, engine, d, stall}
}

// Repair makes one attempt to repair the replica of p, and returns nil once it is healthy. A snapshot of raft may have made it so.
func (r *Repairer) Repair(ctx context.Context, p ring.PartitionID) error {
	damaged := func(w *worker.Worker) bool { return w.Damaged(p) }
	if is, err := executor.Ask(ctx, r.executor, damaged); err != nil || !is {
		return err
	}
	if err := r.Try(ctx, p, nil); err != nil {
		return err
	}
	if err := r.wait(ctx, p); err != nil {
		return err
	}
	is, err := executor.Ask(ctx, r.executor, damaged)
	if is {
		return fmt.Errorf("partition %d is damaged again after it was repaired", p)
	}
	return err
}

// repairFrom replaces the replica of p by a copy from one of the nodes, once that one leads.
func (r *Repairer) repairFrom(ctx context.Context, p ring.PartitionID, nodes []ring.NodeID) error {
	for failing := time.Duration(0); ; failing += repairPause {
		start := time.Now()
		err := r.Try(ctx, p, nodes)
		if err == nil {
			return r.wait(ctx, p)
		}
		r.proc.Logger.Debug("repair replica", "partition", p, "err", err)
		if failing += min(time.Since(start), r.stallTimeout); failing > repairLimit || !routine.Sleep(ctx, repairPause) {
			return fmt.Errorf("repair partition %d: %w", p, err)
		}
	}
}

// Try fetches a copy from the leader of p and begins to install it. The leader must be one of the nodes. If they are nil, any leader
// will do, without a leader any healthy replica, and for a leader any healthy learner.
func (r *Repairer) Try(ctx context.Context, p ring.PartitionID, nodes []ring.NodeID) error {
	// The router would not do: it knows no leaders while the cluster state is lost.
	from, err := executor.Ask(ctx, r.executor, func(w *worker.Worker) ring.NodeID { return w.Leader(p) })
	if err != nil {
		return err
	}
	if from == 0 && nodes == nil {
		return r.copyFromAny(ctx, p)
	}
	if from == r.proc.ID() && nodes == nil {
		return r.copyFromLearner(ctx, p)
	}
	if from == 0 || from == r.proc.ID() {
		return fmt.Errorf("%w: no other node leads it", worker.ErrCannotRestore)
	}
	if nodes != nil && !slices.Contains(nodes, from) {
		return fmt.Errorf("%w: its leader, node %d, differs as well", worker.ErrCannotRestore, from)
	}
	return r.copyFrom(ctx, p, from)
}

// copyFromAny asks the nodes that may have a replica of p until one gives a copy. The group may be unable to elect a leader until then:
// a replica that has lost its configuration cannot campaign, and refuses to vote for one with a shorter log.
func (r *Repairer) copyFromAny(ctx context.Context, p ring.PartitionID) error {
	err := fmt.Errorf("%w: no other node is known to have a replica", worker.ErrCannotRestore)
	for asked := []ring.NodeID{}; err != nil; {
		from := r.router.Pick(p, true, len(asked))
		if from == 0 || slices.Contains(asked, from) {
			break
		}
		if asked = append(asked, from); from != r.proc.ID() {
			err = r.copyFrom(ctx, p, from)
		}
	}
	return err
}

// copyFromLearner asks the healthy learners of a group that this node leads until one gives a copy. A damaged leader promotes none.
func (r *Repairer) copyFromLearner(ctx context.Context, p ring.PartitionID) error {
	learners, err := executor.Ask(ctx, r.executor, func(w *worker.Worker) []ring.NodeID { return w.HealthyLearners(p) })
	if err != nil {
		return err
	}
	err = fmt.Errorf("%w: no other node leads it, and no learner is healthy", worker.ErrCannotRestore)
	for _, from := range learners {
		if err = r.copyFrom(ctx, p, from); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// copyFrom fetches a copy of p from a node, and begins to install it.
func (r *Repairer) copyFrom(ctx context.Context, p ring.PartitionID, from ring.NodeID) error {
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

// yield returns once this node does not lead p, or no other voter could. It may have won an election during a long copy.
func (r *Repairer) yield(ctx context.Context, p ring.PartitionID) error {
	for range yieldAttempts {
		leading, err := executor.Ask(ctx, r.executor, func(w *worker.Worker) bool { return !w.MustLead(p) && w.TransferLeadership(p) })
		if err != nil || !leading {
			return err
		}
		if !routine.Sleep(ctx, repairPause/10) {
			return context.Cause(ctx)
		}
	}
	return fmt.Errorf("%w: no other node takes the leadership", worker.ErrCannotRestore)
}

// wait returns when the worker has installed the copy of p.
func (r *Repairer) wait(ctx context.Context, p ring.PartitionID) error {
	for {
		installing, err := executor.Ask(ctx, r.executor, func(w *worker.Worker) bool { return w.Restoring(p) })
		if err != nil || !installing {
			return err
		}
		if !routine.Sleep(ctx, repairPause/10) {
			return context.Cause(ctx)
		}
	}
}
