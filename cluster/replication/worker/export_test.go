package worker

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/lockqueue"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
)

// These methods do what a bug could do. No input has their effect.

// MisplaceApplied changes the applied index of a replica, but not that of its state machine.
func (w *Worker) MisplaceApplied(p ring.PartitionID, index uint64) {
	rep := w.replicas.groups[p].rep
	rep.Applied(index, rep.Term())
}

// LoseLeader drops the state of a leadership that goes on.
func (w *Worker) LoseLeader(p ring.PartitionID) { w.replicas.groups[p].lead = nil }

// ForceSnapshot sends a snapshot for which raft has not asked.
func (w *Worker) ForceSnapshot(p ring.PartitionID) {
	w.replicas.groups[p].sendSnapshot(&raftpb.Message{Type: raftpb.MsgSnap.Enum()})
}

// ForceGrant grants a request in place of the lock queue.
func (w *Worker) ForceGrant(op *Op) {
	w.replicas.groups[op.Group].lead.applyDecision(lockqueue.Decision{Request: &lockqueue.Request{Owner: op}, Verdict: lockqueue.Grant})
}

// ClientsWait reports whether Mode is Restoring or Standby.
func (w *Worker) ClientsWait() bool { return w.Mode() >= layout.Restoring }

// TransferLeaderships starts to transfer all leaderships of this node, and returns for how many groups it did.
func (w *Worker) TransferLeaderships() (n int) {
	for _, g := range w.replicas.sorted {
		if g.install == nil && w.elections.transferAway(g) {
			g.schedule()
			n++
		}
	}
	return n
}
