package worker

import (
	"slices"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/ring"
)

// HasReplicas reports whether this node has every replica that s places on it, as a voter with its data.
func (w *Worker) HasReplicas(s *meta.State) bool {
	for p, ids := range s.Placement {
		for _, id := range ids {
			if id.Node() != w.cfg.Node {
				continue
			}
			g := w.replicas.groups[ring.PartitionID(p)]
			if g == nil || g.install != nil || g.halted() || !slices.Contains(g.rep.Conf().GetVoters(), uint64(g.rep.ID())) {
				return false
			}
		}
	}
	return true
}

// GroupStatus describes a replica for operators.
type GroupStatus struct {
	Partition         ring.PartitionID
	Role              string // leader, follower, candidate, learner
	Term              uint64
	Commit            uint64 // index
	Applied           uint64 // index
	Lag               uint64 // entries that the slowest member lacks (leader), or that are committed and not applied (others)
	Keys              uint64
	Bytes             uint64 // of keys and values
	Expired           uint64 // expired keys that still take space; Keys does not count them
	AtTarget          bool   // this node leads, and the members match the placement
	InDoubt           int    // transactions that have prepared here and are not decided
	KeyLockWaiters    int    // requests in the queue for key locks (leader)
	Leases            int    // client locks that are held
	ClientLockWaiters int    // clients that wait for a client lock
	Alarms            uint64 // violations of the commit protocol since the start; must be 0
	// Overdue is the time since the deadline of the first key that readers still see (leader).
	Overdue time.Duration
}

// Metrics returns the metrics of the replica.
func (g *GroupStatus) Metrics() []metric.Sample {
	id := strconv.Itoa(int(g.Partition))
	return []metric.Sample{
		metric.Gauge("ringkv_partition_role", 1, "1 for the current role of this node's replica.", "partition", id, "role", g.Role),
		metric.Gauge("ringkv_partition_term", g.Term, "Raft term.", "partition", id),
		metric.Gauge("ringkv_partition_commit_index", g.Commit, "Highest committed log index.", "partition", id),
		metric.Gauge("ringkv_partition_applied_index", g.Applied, "Highest applied log index.", "partition", id),
		metric.Gauge("ringkv_partition_lag_entries", g.Lag,
			"On a leader: entries that its slowest replica lacks; on other replicas: entries that they have not applied.", "partition", id),
		metric.Gauge("ringkv_partition_keys", g.Keys, "Keys that exist and have not expired.", "partition", id),
		metric.Gauge("ringkv_partition_bytes", g.Bytes, "Bytes of the live keys and their values.", "partition", id),
		metric.Gauge("ringkv_partition_unpurged_keys", g.Expired, "Expired keys that are not deleted from disk yet.", "partition", id),
	}
}

// Status lists all replicas, with that of the metadata group last.
func (w *Worker) Status() []GroupStatus {
	out := make([]GroupStatus, 0, len(w.replicas.sorted))
	for _, g := range w.replicas.sorted {
		m := g.part.Meta()
		st := g.rep.Status()
		held, waiting := g.part.Leases().Count()
		keys, bytes := m.Live()
		queued := 0
		if g.lead != nil {
			queued = g.lead.lockQueue.Waiting()
		}
		out = append(out, GroupStatus{
			Partition: g.id, Role: st.Role, Term: st.Term, Commit: st.Commit, Applied: m.Applied, Lag: st.Lag,
			Keys: keys, Bytes: bytes, Expired: m.Expired, AtTarget: g.rep.AtTarget(w.placement.target(g.id)),
			InDoubt: len(g.part.InDoubt()), KeyLockWaiters: queued, Alarms: g.part.Alarms(),
			Leases: held, ClientLockWaiters: waiting, Overdue: g.overdue(),
		})
	}
	return out
}

// Installing counts the replicas in which a snapshot is being installed.
func (w *Worker) Installing() int {
	n := 0
	for _, g := range w.replicas.sorted {
		if g.installing() {
			n++
		}
	}
	return n
}
