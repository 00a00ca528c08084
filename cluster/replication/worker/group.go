package worker

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// group is the local replica of a partition or of the metadata group. Only the worker's goroutine uses it.
type group struct {
	id    ring.PartitionID
	rep   *replica.Replica
	part  *storage.Partition // the state machine
	clock Clock
	host  *host
	// lead is the state that lasts for one term of leadership. updateLeader replaces it after a Ready that changes the leader or the term.
	//
	// Invariant: after updateLeader, lead != nil exactly if rep.Leading().
	lead *leader

	scheduled bool // it is in host.scheduled
	inPass    bool // its Ready is in Worker.pass

	// durable is the applied index that the engine has synced. The engine may lose later entries in a crash, and the log then repeats
	// them. Restore sets it to 0, because the snapshot may be older than the state that it replaces.
	//
	// Invariant: while the replica applies entries, the log is not compacted beyond durable.
	durable uint64
	// syncedTo is the applied index at the start of the latest background sync. When that sync ends, durable rises to it.
	syncedTo uint64
	age      logAge

	// leader and term are what updateLeader saw last, and has reported to Config.OnLead. leader is 0 while none is known. Both lag behind
	// rep from a step that changes them until its Ready is handled.
	//
	// Invariant: if lead != nil, leader is this replica, and term is the term in which lead was created.
	leader replica.ID
	term   uint64

	leaderLost leaderLost
	oustAt     int          // tick at which this replica campaigns against its sick leader; 0: the leader is well
	published  ReplicaState // as reported to Config.States

	sending map[replica.ID]*raftpb.Message // the last snapshot to each member, until its transfer ends

	// received is the file of a MsgSnap that raft has not accepted yet. If raft accepts it, the file passes to install. Otherwise it is
	// removed.
	received SnapshotFile
	// install replaces the state with a snapshot that raft has accepted. The replica accepts no messages and requests meanwhile. restore
	// replaces the state of a halted replica, see Restore.
	//
	// Invariant: while one of received, install and restore is set, DeliverSnapshot and Restore refuse another file.
	install *install
	restore *install

	// pins counts the calls of PinLog that are in force. pinned is the applied index at the first of them.
	//
	// Invariant: while pins > 0, the log is not compacted beyond pinned.
	pins   int
	pinned uint64

	skipped    skipped
	backlogged bool // it counts as damaged only because many entries are not applied yet

	delayed    delayed
	unfinished bool // it is in janitor.unfinished

	// Ticks from which on the leadership may be transferred to a node that reaches more members, and to the preferred leader.
	yieldNext, preferNext int
	// handOverAt is when a sick leader tries to hand over next.
	handOverAt time.Duration
	// stopTerm is the term in which the node began to stop.
	stopTerm uint64
	// formerLeader is the last leader other than this replica.
	formerLeader replica.ID
	// presumedLeader is the last leader, or the candidate of a later leadership transfer. It may be this replica. While the group has no
	// leader, the loss of this member's node starts the campaigns.
	presumedLeader replica.ID
}

// installing reports whether the replica's state is being replaced, for raft or by Restore.
func (g *group) installing() bool { return g.install != nil || g.restore != nil }

// clockNow returns the estimate of the partition clock.
func (g *group) clockNow() command.Millis { return g.clock.Now(g.host.now) }

// level returns the feature level that the node has adopted.
func (g *group) level() feature.Level { return g.host.cfg.Log.Level() }

// notLeader is the answer to a request that needs the leader.
func (g *group) notLeader() error {
	return &replica.NotLeaderError{Partition: g.id, Leader: g.rep.Leader()}
}

// schedule makes the next pass look for a Ready of g.
func (g *group) schedule() {
	if !g.scheduled {
		g.scheduled = true
		g.host.scheduled = append(g.host.scheduled, g)
	}
}

// finish answers op, and releases what the lock queue granted it. The op may be of an earlier term, whose grants have ended with it.
func (g *group) finish(op *Op, err error) {
	if op.queueEntry != nil && g.lead != nil {
		g.lead.lockQueue.Release(op.queueEntry)
	}
	if !op.commits.IsZero() && g.lead != nil {
		g.lead.lockQueue.CommitDone(op.commits)
	}
	op.finish(err)
}

func (g *group) finishAll(tags []replica.Tag, err error) {
	for _, t := range tags {
		if op, ok := t.(*Op); ok {
			g.finish(op, err)
		}
	}
}

// failPending closes the state machine of a replica, and fails everything that waits for it.
func (g *group) failPending() {
	g.part.Close()
	lost, dropped := g.rep.Close()
	g.finishAll(lost, replica.ErrOutcomeUnknown)
	g.finishAll(dropped, replica.ErrDropped)
	g.delayed.commitUpdates = nil
	if g.lead != nil {
		g.lead.close(replica.ErrDropped)
	}
}

// without removes g from a list.
func without(groups []*group, g *group) []*group {
	return slices.DeleteFunc(groups, func(o *group) bool { return o == g })
}

// broken describes a broken invariant of this replica. The caller returns it as a final error, or panics if it returns none. Either
// stops the node. Checks compare only the node's own state, so that neither a request nor the content of an entry can fail them.
func (g *group) broken(format string, args ...any) error {
	return fmt.Errorf("partition %d: broken invariant: %s", g.id, fmt.Sprintf(format, args...))
}
