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
	g := w.receiver(p, m)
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
	rd     replica.Ready
	file   SnapshotFile
	reader io.ReadCloser // of file, during the steps
	steps  *snapshot.Installer
	wipe   wipe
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

// stepInstalls takes one step of one installation. It returns the group if that was the last step.
func (s *replicaSet) stepInstalls() (*group, error) {
	i := slices.IndexFunc(s.sorted, (*group).installing)
	if i < 0 {
		return nil, nil
	}
	g := s.sorted[i]
	if done, err := s.stepInstall(cmp.Or(g.install, g.restore), g.id); !done {
		return nil, err
	}
	return g, nil
}

// stepInstall opens the file for the first step, and closes it after the last one or if the installation must start again.
func (s *replicaSet) stepInstall(in *install, p ring.PartitionID) (done bool, err error) {
	if in.reader == nil {
		if in.reader, err = in.file.Open(); err != nil {
			return false, fmt.Errorf("install snapshot of partition %d: %w", p, err)
		}
		if in.steps, err = snapshot.NewInstaller(s.cfg.Engine, p, in.reader, in.file.Name()); err != nil {
			return false, err
		}
	}
	done, err = in.steps.Step()
	s.disk.sync.dirty = true
	restart := false
	if !done {
		restart, err = s.mustRestart(&in.wipe, p, err)
	}
	if done || restart {
		if err := in.reader.Close(); err != nil {
			s.cfg.Logger.Warn("closing a snapshot file failed", "partition", p, "err", err)
		}
		in.reader = nil
	}
	return done, err
}

// endInstall syncs the engine, and then resets the log to the snapshot. After a crash between the two, Open finds the engine
// ahead of the log and resets the log.
func (s *replicaSet) endInstall(g *group) error {
	in := g.install
	md := in.rd.Snapshot.GetMetadata()
	part, openErr := s.openPartition(g.id)
	if errors.Is(openErr, engine.ErrCorrupt) {
		part = emptyPartition(g.id)
	} else if openErr != nil {
		return openErr
	}
	if err := s.syncEngine(); err != nil {
		return err
	}
	state := in.rd.State
	if !in.rd.HasState {
		state, _ = s.cfg.Log.HardState(g.id)
	}
	if err := s.disk.resetLog(g.id, md.GetIndex(), md.GetTerm(), state, in.rd.Entries); err != nil {
		return err
	}
	in.file.Remove()
	g.part, g.install, g.durable = part, nil, part.Meta().Applied
	g.startChangeLog()
	g.clock = Clock{part.Meta().Clock, s.now}
	g.finishAll(g.rep.Installed(in.rd.Snapshot), replica.ErrOutcomeUnknown)
	g.rep.SetCondition(replica.Healthy)
	if openErr != nil {
		g.halt()
		s.cfg.reportDamage(g.id, openErr)
	} else if s.hasLoss(g.id) {
		g.foundDamage(errLost)
	}
	s.cfg.Logger.Debug("snapshot installed", "partition", g.id, "index", md.GetIndex())
	return nil
}

// resumeInstall repeats an installation that a crash interrupted, from the same file.
func (s *replicaSet) resumeInstall(p ring.PartitionID) error {
	v := s.cfg.Engine.View()
	name, pending, err := snapshot.PendingInstall(v, p)
	v.Close()
	if errors.Is(err, engine.ErrCorrupt) {
		return nil // the caller meets it too, and halts the replica
	}
	if err != nil || !pending {
		return err
	}
	file, err := s.cfg.OpenSnapshot(name)
	if err != nil {
		return fmt.Errorf("partition %d: the node stopped while it installed snapshot %s, which cannot be read now (%w); "+
			"empty this node's data directory to restore it from the other nodes", p, name, err)
	}
	in := &install{file: file}
	for done := false; !done; {
		if done, err = s.stepInstall(in, p); err != nil {
			return err
		}
	}
	if err := s.cfg.Engine.Sync(); err != nil {
		return fmt.Errorf("sync state machines: %w", err)
	}
	if err := s.disk.followSnapshot(p, in.steps.Meta()); err != nil {
		return err
	}
	file.Remove()
	return nil
}
