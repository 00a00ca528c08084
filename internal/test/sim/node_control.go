package sim

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/members/control"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
)

// runController is the goroutine of a process's control loop. Like ticks, its rounds are shorter than those of a real node.
func (n *node) runController() {
	w, ctx := n.w, context.Background()
	c := control.Controller{Node: controlledNode{n}, Scheduler: n.sched, Logger: w.logger(n), DeadAfter: w.deadAfter}
	for sched.Sleep(ctx, n.sched, w.randomDuration(100*time.Millisecond, 400*time.Millisecond)) {
		if s := n.worker.State(); s != nil {
			c.Round(ctx, s)
		}
	}
}

// controlledNode implements control.Node.
type controlledNode struct{ n *node }

// UUID implements control.Node.
func (c controlledNode) UUID() string { return c.n.uuid }

// LeadsMeta implements control.Node.
func (c controlledNode) LeadsMeta() bool { return c.n.leaders[ring.MetaPartition] == c.n.id }

// Alive implements control.Node.
func (c controlledNode) Alive(id ring.NodeID) bool { return c.n.w.alive(id) }

// ReadState implements control.Node.
func (c controlledNode) ReadState(ctx context.Context) (*meta.State, error) {
	return c.n.readState(ctx)
}

// ChangeState implements control.Node.
func (c controlledNode) ChangeState(ctx context.Context, fn func(*meta.State) (*meta.State, error)) error {
	return c.n.awaitChange(ctx, fn)
}

// Members implements control.Node.
func (c controlledNode) Members(ctx context.Context, groups []ring.PartitionID) map[ring.PartitionID]worker.Members {
	found := make(map[ring.PartitionID]worker.Members)
	for _, p := range groups {
		if rep, err := c.n.sched.call(ctx, &request{kind: readMembers, group: p}); err == nil {
			found[p] = rep.members
		}
	}
	return found
}

// Lost implements control.Node. No simulated group loses a majority for good.
func (controlledNode) Lost(context.Context, *meta.State, ring.NodeID, []ring.PartitionID) []ring.PartitionID {
	return nil
}

// OnWorker implements control.Node.
func (c controlledNode) OnWorker(ctx context.Context, fn func(*worker.Worker)) error {
	_, err := await(ctx, c.n.sched, func(done func(struct{})) {
		c.n.enqueue(func(wk *worker.Worker) {
			fn(wk)
			done(struct{}{})
		})
	})
	return err
}

// DestroyReplica implements control.Node.
func (c controlledNode) DestroyReplica(r worker.GCCandidate) {
	n := c.n
	n.enqueue(func(wk *worker.Worker) {
		n.w.stats.ReplicasRemoved++
		n.w.traceEvent("remove replica", uint64(n.index)<<32|uint64(r.Partition), uint64(r.Replica))
		if err := wk.DestroyReplica(r.Partition, r.Replica); err != nil && !n.diskFault.triggered {
			n.w.violate("node %s: remove replica: %w", n.name, err)
		}
	})
}

// StopRemoved implements control.Node.
func (c controlledNode) StopRemoved() { c.n.leaveCluster() }

// Fail implements control.Node.
func (c controlledNode) Fail(err error) {
	if !errors.Is(err, meta.ErrLeft) {
		c.n.w.violate("node %s: %w", c.n.name, err)
	}
	c.n.leaveCluster()
}
