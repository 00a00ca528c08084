// Package local is the process of a node: who it is, and when it stops. It knows no other part of the node, so all may use it.
package local

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/jobs"
)

// ErrRemoved is why a node stops that was removed from its cluster.
var ErrRemoved = errors.New("this node was removed: others have its replicas, and it leaves the cluster")

// Process is one run of a node. It is safe for concurrent use; its fields never change.
type Process struct {
	DataDir    string
	InstanceID string // random: no other process has it
	Logger     *slog.Logger
	Jobs       *jobs.Board // background jobs report their outcomes here

	identity   atomic.Pointer[datadir.Identity]
	member     atomic.Bool
	ctx        context.Context
	cancel     context.CancelCauseFunc
	doneCtx    context.Context
	cancelDone context.CancelCauseFunc
}

// Open loads the identity of the node called name from its data directory. It refuses a node that has stopped with ErrConflictingLog.
func Open(dataDir, name string, logger *slog.Logger) (*Process, error) {
	id, err := datadir.Load(dataDir, name)
	if err != nil {
		return nil, err
	}
	if err := checkNoConflict(dataDir); err != nil {
		return nil, err
	}
	p := &Process{DataDir: dataDir, InstanceID: rand.Text(), Logger: logger, Jobs: jobs.NewBoard(logger)}
	p.identity.Store(&id)
	p.ctx, p.cancel = context.WithCancelCause(context.Background())
	p.doneCtx, p.cancelDone = context.WithCancelCause(p.ctx)
	return p, nil
}

// Identity is what the data directory says of this node. The caller must not change it.
func (p *Process) Identity() *datadir.Identity { return p.identity.Load() }

// ID is the node's number, 0 until it is admitted.
func (p *Process) ID() ring.NodeID { return p.Identity().Node }

// SaveMembership stores durably that this node was admitted to a cluster.
func (p *Process) SaveMembership(clusterID string, node ring.NodeID) error {
	id := *p.Identity()
	id.ClusterID, id.Node = clusterID, node
	if err := id.Save(p.DataDir); err != nil {
		return err
	}
	p.identity.Store(&id)
	return nil
}

// IsMember reports whether the node is admitted and its worker runs.
func (p *Process) IsMember() bool { return p.member.Load() }

// SetMember notes that the worker runs.
func (p *Process) SetMember() { p.member.Store(true) }

// Context ends when the node stops.
func (p *Process) Context() context.Context { return p.ctx }

// Done ends with Context, or before, when the node has left the cluster.
func (p *Process) Done() context.Context { return p.doneCtx }

// Stop ends Context.
func (p *Process) Stop(cause error) { p.cancel(cause) }

// Fail stops the node because it can no longer keep its guarantees.
func (p *Process) Fail(err error) {
	err = noteConflict(diskspace.Explain(err, p.DataDir), p.DataDir)
	p.Logger.Error("node failed", "err", err)
	p.cancel(err)
}

// StopRemoved ends Done for this removed node. The node answers requests until Stop.
func (p *Process) StopRemoved() {
	if p.doneCtx.Err() == nil {
		p.Logger.Info(ErrRemoved.Error())
		p.cancelDone(ErrRemoved)
	}
}
