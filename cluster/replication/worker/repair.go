package worker

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
)

// ErrCannotRestore is returned if a replica cannot be restored from this snapshot now: the replica leads and need not, a snapshot is
// being installed, the log may conflict with the leader's, or it does not continue from the snapshot. Another attempt may succeed.
var ErrCannotRestore = errors.New("replica cannot be restored now")

// PinLog keeps the entries of p that are not applied yet in the log until unpin is called, on the worker's goroutine. So the log
// continues from every snapshot that a leader takes after this call, however long its transfer takes.
func (w *Worker) PinLog(p ring.PartitionID) (unpin func()) {
	g := w.replicas.groups[p]
	if g == nil {
		return func() {}
	}
	if g.pins++; g.pins == 1 {
		g.pinned = g.rep.AppliedIndex()
	}
	return func() { g.pins-- }
}

// Restore replaces the damaged state of a replica by a snapshot of its group with metadata m. raft is not involved: the log
// with its votes and entries is intact, and entries after the snapshot are applied again. The replica is halted until the
// installation is done, so it still votes and stores entries. The worker removes s when it is no longer needed. The error is
// ErrCannotRestore.
func (w *Worker) Restore(p ring.PartitionID, s SnapshotFile, m layout.Meta) (err error) {
	g, first := w.replicas.groups[p], w.cfg.Log.FirstIndex(p)
	switch {
	case g == nil || g.installing() || g.received != nil || g.rep.Leading() && !w.MustLead(p):
		err = fmt.Errorf("%w: partition %d", ErrCannotRestore, p)
	case !g.rep.Leading() && g.rep.Leader() != g.rep.MatchedLeader():
		err = fmt.Errorf("%w: partition %d: its log has not matched the leader's yet", ErrCannotRestore, p)
	case (g.rep.Leader() == 0 || g.rep.Leading()) && w.disk.logOutdated(p, m): // only another leader can tell that the logs do not conflict
		err = fmt.Errorf("%w: no other node leads partition %d, and the log lacks the snapshot's last entry", ErrCannotRestore, p)
	case g.undoesConf(m):
		err = fmt.Errorf("%w: partition %d: the snapshot has an older configuration than the replica", ErrCannotRestore, p)
	case m.Applied == 0 || m.Applied+1 < first:
		err = fmt.Errorf("%w: partition %d: snapshot at index %d, the log begins at %d", ErrCannotRestore, p, m.Applied, first)
	}
	if err != nil {
		s.Remove()
		return err
	}
	g.halt()
	g.durable, g.syncedTo = 0, 0 // the log must not be compacted beyond the snapshot
	g.restore = &install{file: s}
	w.replicas.rewinds++
	w.cfg.Logger.Info("restoring replica", "partition", p, "index", m.Applied)
	return nil
}

// undoesConf reports whether a snapshot is from before the stored configuration, as that of a member other than the leader may be. The
// replica would forget the configuration, and the members of the old one could elect it.
func (g *group) undoesConf(m layout.Meta) bool {
	stored := g.storedMeta()
	return m.Applied < stored.Applied && !bytes.Equal(m.Conf, stored.Conf)
}

// MustLead reports whether this node leads p with a damaged replica, and no voter is in a better condition. Restore accepts such a leader.
func (w *Worker) MustLead(p ring.PartitionID) bool {
	g := w.replicas.groups[p]
	return g != nil && g.rep.Leading() && !g.healthy() && !g.rep.HealthierVoter()
}

// HealthyLearners returns the nodes of the healthy learners that follow this node's replica of p, in ascending order. They cannot take the
// leadership from a damaged voter, but can give it a snapshot.
func (w *Worker) HealthyLearners(p ring.PartitionID) (nodes []ring.NodeID) {
	g := w.replicas.groups[p]
	if g == nil || !g.rep.Leading() {
		return nil
	}
	g.rep.Members(func(id replica.ID, m replica.Member) {
		if m.Replicating && m.Condition == replica.Healthy && slices.Contains(g.rep.Conf().GetLearners(), uint64(id)) {
			nodes = append(nodes, id.Node())
		}
	})
	slices.Sort(nodes)
	return nodes
}

// Restoring reports whether a snapshot is being installed in a replica, or whether a large backlog of entries is still applied after that.
func (w *Worker) Restoring(p ring.PartitionID) bool {
	g := w.replicas.groups[p]
	return g != nil && (g.installing() || g.backlogged)
}

// endRestore opens the replica with its new state.
func (s *replicaSet) endRestore(g *group) error {
	in := cmp.Or(g.install, g.restore)
	if err := s.reopen(g); err != nil {
		return err
	}
	in.file.Remove()
	s.cfg.Logger.Info("replica restored", "partition", g.id, "index", in.meta.Applied)
	return nil
}

// reopen opens a replica again as after a restart.
func (s *replicaSet) reopen(g *group) error {
	if err := s.syncEngine(); err != nil {
		return err
	}
	s.remove(g)
	return s.openGroup(g.id)
}
