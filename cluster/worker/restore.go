package worker

import (
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
)

// ErrCannotRestore is returned if a replica cannot be restored from this snapshot now: the replica leads, a snapshot is being
// installed, the log may conflict with the leader's, or it does not continue from the snapshot. Another attempt may succeed.
var ErrCannotRestore = errors.New("replica cannot be restored now")

// Restore replaces the damaged state of a replica by a snapshot of its group with metadata m. raft is not involved: the log
// with its votes and entries is intact, and entries after the snapshot are applied again. The replica accepts nothing until the
// installation is done. The worker removes s when it is no longer needed. The error is ErrCannotRestore.
func (w *Worker) Restore(p ring.PartitionID, s SnapshotFile, m layout.Meta) error {
	g := w.groups[p]
	switch {
	case g == nil || g.install != nil || g.rep.Leading():
		s.Remove()
		return fmt.Errorf("%w: partition %d", ErrCannotRestore, p)
	case g.rep.Leader() != g.rep.MatchedLeader():
		s.Remove()
		return fmt.Errorf("%w: partition %d: its log has not matched the leader's yet", ErrCannotRestore, p)
	case m.Applied == 0 || m.Applied+1 < w.log.FirstIndex(p):
		s.Remove()
		return fmt.Errorf("%w: partition %d: snapshot at index %d, the log begins at %d",
			ErrCannotRestore, p, m.Applied, w.log.FirstIndex(p))
	}
	w.closeGroup(g)
	g.removeReceived()
	g.install = &install{file: s, restore: true}
	w.pauseChangeLog(g)
	w.logger.Info("restoring replica", "partition", p, "index", m.Applied)
	return nil
}

// Restoring reports whether a snapshot is being installed in a replica.
func (w *Worker) Restoring(p ring.PartitionID) bool {
	g := w.groups[p]
	return g != nil && g.install != nil
}

// endRestore opens the replica again as after a restart.
func (w *Worker) endRestore(g *group) error {
	in := g.install
	if err := in.src.Close(); err != nil {
		w.logger.Warn("closing a snapshot file failed", "partition", g.id, "err", err)
	}
	if err := w.syncEngine(); err != nil {
		return err
	}
	in.file.Remove()
	w.removeGroup(g)
	if err := w.openGroup(g.id); err != nil {
		return err
	}
	w.logger.Info("replica restored", "partition", g.id, "index", in.steps.Meta().Applied)
	if g.id == ring.MetaPartition {
		return w.readState()
	}
	return nil
}
