package worker

import (
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/worker/lockqueue"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// group is the local replica of a partition or of the metadata group.
type group struct {
	id    ring.PartitionID
	rep   *replica.Replica
	part  *storage.Partition // the state machine
	clock clock

	scheduled bool // it is in Worker.scheduled
	inPass    bool // its Ready is in Worker.pass

	// The log must keep entries after durable, since the engine may lose them in a crash.
	durable  uint64 // applied index that the engine has synced
	syncedTo uint64 // what durable will be after the running background sync
	age      logAge

	leader, term uint64 // as reported to Config.OnLead
	leaderLost   leaderLost
	oustAt       int          // tick at which this replica campaigns against its sick leader; 0: the leader is well
	published    ReplicaState // as reported to Config.States

	received SnapshotFile // of a MsgSnap that raft has not accepted yet
	install  *install     // the replica accepts no messages and requests while a snapshot is installed
	restore  *install     // replaces the state of a halted replica, see Restore

	pins   int    // calls of PinLog that are in force
	pinned uint64 // the index after which they need the log

	// The following is only used while this replica leads.

	lockQueue *lockqueue.Queue
	delayed   delayed
	inDoubt   inDoubtTxns
	retained  retainedIndexes
	acquires  pendingAcquires
	proposed  maintenanceProposals
	// expireAll is set while the group is in Worker.expireAgain.
	expireAll bool
	// Ticks from which on the leadership may be transferred to a node that reaches more members, and to the preferred leader.
	yieldNext, preferNext int
	// handOverAt is when a sick leader tries to hand over next.
	handOverAt time.Duration
}

// installing reports whether the replica's state is being replaced, for raft or by Restore.
func (g *group) installing() bool { return g.install != nil || g.restore != nil }

func isNotFound(err error) bool { return errors.Is(err, engine.ErrNotFound) }
