package worker

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// DeliverSnapshot accepts a snapshot message after its data was received as s. The worker removes the file when it is no longer
// needed.
func (w *Worker) DeliverSnapshot(p ring.PartitionID, m *raftpb.Message, s SnapshotFile) {
	g := w.groups[p]
	if g == nil {
		g = w.create(p, m)
	}
	if g == nil || g.installing() || g.received != nil {
		s.Remove()
		return
	}
	g.received = s
	w.step(g, m)
}

func (g *group) removeReceived() {
	if g.received != nil {
		g.received.Remove()
		g.received = nil
	}
}

// install replaces a replica's state by a snapshot, one bounded step a turn.
type install struct {
	rd    replica.Ready
	file  SnapshotFile
	src   io.Closer
	steps *snapshot.Installer
	wipe  wipe
}

// beginInstall starts to install a snapshot that raft has accepted. Its file is the one of the last DeliverSnapshot, since raft
// gets snapshots from nowhere else.
func (g *group) beginInstall(rd replica.Ready) {
	g.install = &install{rd: rd, file: g.received}
	g.received = nil
	g.part.Close()
	g.pauseChangeLog()
	g.host.cfg.Logger.Debug("installing snapshot", "partition", g.id, "index", rd.Snapshot.GetMetadata().GetIndex())
}

// stepInstalls takes one step of one installation.
func (w *Worker) stepInstalls() error {
	i := slices.IndexFunc(w.sorted, (*group).installing)
	if i < 0 {
		return nil
	}
	g := w.sorted[i]
	done, err := w.stepInstall(cmp.Or(g.install, g.restore), g.id)
	switch {
	case err != nil || !done:
		return err
	case g.restore != nil:
		return w.endRestore(g)
	}
	return w.endInstall(g)
}

func (w *Worker) stepInstall(in *install, p ring.PartitionID) (done bool, err error) {
	if in.steps == nil {
		if err := in.open(w.engine, p); err != nil {
			return false, err
		}
	}
	done, err = in.steps.Step()
	w.sync.dirty = true
	if done {
		return true, nil
	}
	restart, err := in.wipe.mustRestart(w, p, err)
	if restart {
		w.closeSource(in, p)
		in.steps = nil
	}
	return false, err
}

func (w *Worker) closeSource(in *install, p ring.PartitionID) {
	if err := in.src.Close(); err != nil {
		w.logger.Warn("closing a snapshot file failed", "partition", p, "err", err)
	}
}

func (in *install) open(e engine.Engine, p ring.PartitionID) error {
	src, err := in.file.Open()
	if err != nil {
		return fmt.Errorf("install snapshot of partition %d: %w", p, err)
	}
	in.src = src
	in.steps, err = snapshot.NewInstaller(e, p, src, in.file.Name())
	return err
}

// endInstall syncs the engine, and then resets the log to the snapshot. After a crash between the two, Open finds the engine
// ahead of the log and resets the log.
func (w *Worker) endInstall(g *group) error {
	in := g.install
	md := in.rd.Snapshot.GetMetadata()
	w.closeSource(in, g.id)
	part, openErr := w.openPartition(g.id)
	if errors.Is(openErr, engine.ErrCorrupt) {
		part = emptyPartition(g.id)
	} else if openErr != nil {
		return openErr
	}
	if err := w.syncEngine(); err != nil {
		return err
	}
	if err := w.resetLog(g, &in.rd); err != nil {
		return err
	}
	in.file.Remove()
	g.part, g.install, g.durable = part, nil, part.Meta().Applied
	g.startChangeLog()
	g.clock = Clock{part.Meta().Clock, w.now}
	w.followClocks(g, in.rd.Entries)
	g.finishAll(g.rep.Installed(in.rd.Snapshot), replica.ErrOutcomeUnknown)
	g.rep.SetCondition(replica.Healthy)
	if openErr != nil {
		g.halt()
		w.cfg.reportDamage(g.id, openErr)
	} else if w.hasLoss(g.id) {
		g.foundDamage(errLost)
	}
	w.logger.Debug("snapshot installed", "partition", g.id, "index", md.GetIndex())
	return w.resume(g, in.rd)
}

func (w *Worker) resetLog(g *group, rd *replica.Ready) error {
	md := rd.Snapshot.GetMetadata()
	w.batch.Clear()
	w.batch.Reset(g.id, md.GetIndex(), md.GetTerm())
	if len(rd.Entries) > 0 {
		w.batch.Append(g.id, replica.ToLog(nil, rd.Entries))
	}
	state := rd.State
	if !rd.HasState {
		state, _ = w.log.HardState(g.id)
	}
	state.Commit = max(state.Commit, md.GetIndex())
	w.batch.SetHardState(g.id, state)
	if err := w.log.Write(&w.batch, true); err != nil {
		return fmt.Errorf("reset raft log of partition %d: %w", g.id, err)
	}
	return nil
}

// resume processes the rest of the Ready that contained the snapshot.
func (w *Worker) resume(g *group, rd replica.Ready) error {
	g.rep.Stable(&rd)
	w.pass = append(w.pass[:0], groupReady{g, rd})
	w.sendAll(&w.pass[0], rd.BeforeSync)
	w.sendAll(&w.pass[0], rd.AfterSync)
	if err := w.endPass(); err != nil {
		return err
	}
	if g.id == ring.MetaPartition {
		return w.readState()
	}
	return nil
}

// resumeInstall repeats an installation that a crash interrupted, from the same file.
func (w *Worker) resumeInstall(p ring.PartitionID) error {
	v := w.engine.View()
	name, pending, err := snapshot.PendingInstall(v, p)
	v.Close()
	if errors.Is(err, engine.ErrCorrupt) {
		return nil // the caller meets it too, and halts the replica
	}
	if err != nil || !pending {
		return err
	}
	file, err := w.cfg.OpenSnapshot(name)
	if err != nil {
		return fmt.Errorf("partition %d: the node stopped while it installed snapshot %s, which cannot be read now (%w); "+
			"empty this node's data directory to restore it from the other nodes", p, name, err)
	}
	in := &install{file: file}
	for done := false; !done; {
		if done, err = w.stepInstall(in, p); err != nil {
			return err
		}
	}
	w.closeSource(in, p)
	if err := w.engine.Sync(); err != nil {
		return fmt.Errorf("sync state machines: %w", err)
	}
	if m := in.steps.Meta(); w.logOutdated(p, m) {
		if err := w.followSnapshot(p, m); err != nil {
			return err
		}
	}
	file.Remove()
	return nil
}
