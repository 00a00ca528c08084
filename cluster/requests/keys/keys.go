// Package keys serves the requests for a node's data: single keys (Store), the messages of transactions (Txns),
// client locks (Locks) and changes for watchers (WatchSource).
//
// Each request has two halves, which stand side by side. The exported method has cluster/replication/router find a node that can answer. On that
// node, which may be this one, a method whose name ends in Local has cluster/replication/executor execute the request. Constructors register the
// local halves with the router, so they must be called before the transport starts.
//
// The package stores nothing itself, and knows of members only what the router tells it. All types are safe for concurrent use.
package keys

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/lease"
)

// Config is what the types of this package need of their node. All fields are required.
type Config struct {
	Router   *router.Router
	Executor Executor
	Engine   executor.Engine

	Admit      func(p ring.PartitionID, cmd []byte) error // refuses commands that there is no disk space for
	AdmitWrite func(p ring.PartitionID, cmd []byte) error // Admit for writes outside of transactions and locks
	DiskUsage  func() worker.DiskUsage
	Corrupt    func(p ring.PartitionID, err error) // is called with every error of reading a partition
}

// Executor executes requests on this node's replicas. executor.Executor documents the methods.
type Executor interface {
	Suspended() bool
	Apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error)
	ApplyAsync(p ring.PartitionID, cmd []byte, within time.Duration, done func(command.Result, error)) error
	ApplyAcquire(ctx context.Context, p ring.PartitionID, cmd []byte, waiter command.WaiterID) (command.Result, error)
	ConfirmKeyRead(ctx context.Context, p ring.PartitionID, key []byte) (command.Millis, error)
	ConfirmAll(ctx context.Context, partitions []ring.PartitionID) (executor.Leaderships, error)
	ConfirmAllBy(ctx context.Context, partitions []ring.PartitionID, asks func(ring.NodeID) bool) (executor.Leaderships, error)
	AsWitness() readindex.Witness
	Leading(partitions []ring.PartitionID) executor.Leaderships
	Locks(ctx context.Context, l *executor.Leaderships, start, end []byte) ([]executor.LockedPartition, error)
	Clock(p ring.PartitionID) (command.Millis, bool)
	View(ctx context.Context, p ring.PartitionID, keys, locks [][]byte) (engine.View, error)
	Reserve(ctx context.Context, p ring.PartitionID, what worker.ReservedKeys, which worker.Reservation) (engine.View, error)
	FollowerView(ctx context.Context, p ring.PartitionID, keys ...[]byte) (engine.View, command.Millis, bool)
	ReadLock(ctx context.Context, p ring.PartitionID, name []byte) (lease.Lease, error)
	Damaged(p ring.PartitionID) bool
	ConfirmReads(reads []executor.GroupRead, done func(*executor.GroupRead))
	SkipConfirmation(g *executor.GroupRead) bool
	ApplyAll(commands []executor.Command, wait time.Duration, done func(tag int, res command.Result, err error))
	HurryPurges()
	NoteReads()
	Do(fn func(*worker.Worker)) bool
	Started() bool
	Stalled() bool
	ViewAll(ctx context.Context, reads []executor.KeysRead, begun func()) engine.View
	LeaderLate(p ring.PartitionID) bool
	Now() time.Duration
}

// read executes a request without an effect on the leader of p.
func read[Req, Resp any](ctx context.Context, r *router.Router, m *router.Method[Req, Resp], p ring.PartitionID, req Req) (Resp, error) {
	resp, err := router.Call(ctx, r, m, p, router.Options{Repeatable: true}, req)
	return resp, router.ReadError(err)
}
