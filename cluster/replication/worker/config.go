package worker

import (
	"io"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Outbox sends messages to other nodes. It must not block, and may drop anything.
type Outbox interface {
	// Send queues a message. It returns false if the message was dropped.
	Send(to ring.NodeID, group ring.PartitionID, m *raftpb.Message) bool
	// Flush starts the transmission of queued messages.
	Flush()
	// SendSnapshot streams a replica's state. It must close s.View, and report the end of the transfer by Worker.SnapshotSent.
	SendSnapshot(s OutgoingSnapshot)
}

// OutgoingSnapshot is a replica's state to send to another node.
type OutgoingSnapshot struct {
	Group   ring.PartitionID
	Message *raftpb.Message
	View    engine.View
}

// SnapshotFile is a received snapshot: complete, verified and durable.
type SnapshotFile interface {
	Name() string
	Open() (io.ReadCloser, error)
	Remove()
	// OnlyCopy reports whether the file may be the only copy of its state. The worker then keeps installing it even on a full disk.
	OnlyCopy() bool
}

// ChangeLog records the changes of applied entries for watchers. Its failures do not affect the state machines.
type ChangeLog interface {
	// SetApplied gives the applied index of a replica that starts, or 0 while its state is being replaced.
	SetApplied(p ring.PartitionID, applied uint64)
	// Forget deletes the changes of a replica that was destroyed.
	Forget(p ring.PartitionID)
	// Write is called before the engine batch with these changes is committed, Publish afterwards.
	Write(changes []change.Batch)
	Publish()
}

// Config configures a Worker. The callbacks run on the worker's goroutine.
type Config struct {
	Node   ring.NodeID
	Log    *raftlog.Log
	Engine engine.Engine
	Outbox Outbox
	// OpenSnapshot opens a received snapshot by its name, after a restart.
	OpenSnapshot func(name string) (SnapshotFile, error)
	// OnState reports members and placement, at the start and after each change. Optional.
	OnState func(*meta.State)
	// OnLevel reports the cluster's feature level at the start, and a higher one before anything of that level is proposed or
	// sent. It must not block. Optional.
	OnLevel func(feature.Level)
	// OnIndexes reports the definitions of the field indexes after each change. It must not block. Optional.
	OnIndexes func(fieldindex.Set)
	// OnLead reports a new leader or term of a group, as known here. Optional.
	OnLead func(p ring.PartitionID, leader replica.ID, term uint64)
	// OnDeposed reports that this node has lost a leadership that it did not hand over. Optional.
	OnDeposed func()
	// States receives the state of the local replicas. Optional, but linearizable reads depend on it.
	States StateListener
	// Changes receives the changes of applied entries, for watchers. Optional.
	Changes ChangeLog
	// OnInDoubt reports a transaction that is in doubt for too long in a group that this node leads. It is called every 0.5 s
	// until the transaction is decided, and must not block. Optional.
	OnInDoubt func(p ring.PartitionID, t command.InDoubtTxn)
	// OnCheck reports that a KindCheck was applied. Until it returns, the engine shows the partition exactly as of that index. It
	// must not block, and may be called again for the same index after a restart. Optional.
	OnCheck func(p ring.PartitionID, index uint64)
	// Losses records what Engine has lost to damage. Optional.
	Losses Losses
	// OnDamage reports an ErrCorrupt of a replica, which is now damaged or halted and needs a Restore. It must not block. Optional.
	OnDamage func(p ring.PartitionID, err error)
	// OnApply reports how long an engine batch took, including its sync if it needs one. Optional.
	OnApply func(d time.Duration)
	// Logger is optional. The default discards everything.
	Logger *slog.Logger
	// ElectionTicks and HeartbeatTicks are passed to replica.Config.
	ElectionTicks, HeartbeatTicks int
	// KeepEntries is how many applied entries of a group stay in the log for members that were absent. The log is compacted
	// when it has twice as many. Default 4000.
	KeepEntries uint64
	// LogBytes is the approximate size of the raft log on disk, in bytes, shared by all groups. Entries kept for snapshot
	// receivers and absent members may exceed it. Default 256 MiB.
	LogBytes int64
	// CopyEntries is about how many entries a leader keeps for one member that receives a snapshot. Each takes 24 bytes of memory.
	// Default 4 million.
	CopyEntries uint64
	// DiskRoom returns the free bytes above the disk's reserve. Optional.
	DiskRoom func() int64
	// InflightBytes is that of replica.Config.
	InflightBytes uint64
	// BatchDelay is the maximum delay of work that no client awaits: commits of decided transactions, and messages that only
	// carry a commit index. 0 disables the delay.
	BatchDelay time.Duration
	// WatchedUntil returns until when watchers wait for the changes of this node's replica of p, on the clock of Turn. For so long its
	// leader does not delay the commit index. It is called for each answer to entries. Optional.
	WatchedUntil func(p ring.PartitionID) time.Duration
	// GroupCommitDelay is how long an fsync of the log may wait for further prepares of the same transaction. 0 disables the
	// delay.
	GroupCommitDelay time.Duration
	// LongestRoundTrip returns the longest round trip to another node. It is called at each tick while a transaction is in doubt. Optional.
	LongestRoundTrip func() time.Duration
	// Now reads a monotonic clock. It only serves to measure OnApply. Optional.
	Now func() time.Duration
}
