package worker

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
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
	rd     replica.Ready // has no Snapshot in a restore, and after a crash
	file   SnapshotFile
	reader io.ReadCloser // of file, during the steps
	steps  *snapshot.Installer
	meta   layout.Meta // of file; zero before the first step, unless the installation is resumed
	wipe   wipe

	resumed bool // after a crash, so nothing tells where the file came from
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

// stepInstalls takes one step of one installation. It returns its group, nil if there is none, and whether that was the last step.
func (s *replicaSet) stepInstalls() (g *group, done bool, err error) {
	i := slices.IndexFunc(s.sorted, (*group).installing)
	if i < 0 {
		return nil, false, nil
	}
	g = s.sorted[i]
	done, err = s.stepInstallOf(g)
	return g, done, err
}

func (s *replicaSet) stepInstallOf(g *group) (done bool, err error) {
	done, err = s.stepInstall(cmp.Or(g.install, g.restore), g.id)
	if errors.Is(err, errGivenUp) {
		err = s.giveUp(g, err)
	}
	return done, err
}

// errGivenUp is returned for an installation or a deletion that cannot go on, although the node can.
var errGivenUp = errors.New("aborted")

// stepInstall opens the file for the first step, and closes it after the last one, after an error, or if the installation must start
// again.
func (s *replicaSet) stepInstall(in *install, p ring.PartitionID) (done bool, err error) {
	if in.reader == nil {
		s.cancelDeletion(p) // of the remains of an earlier installation
		if in.reader, err = in.file.Open(); err != nil {
			in.reader = nil
			return false, fmt.Errorf("%w: %w", errGivenUp, err)
		}
		in.steps, err = snapshot.NewInstaller(s.cfg.Engine, p, in.reader, in.file.Name())
	}
	if err == nil {
		in.meta = in.steps.Meta()
		done, err = in.steps.Step()
		s.disk.sync.dirty = true
	}
	restart := false
	switch {
	case errors.Is(err, snapshot.ErrSource):
		err = fmt.Errorf("%w: %w", errGivenUp, err)
	case !done:
		restart, err = s.mustRestart(&in.wipe, p, err)
	}
	if done || restart || err != nil {
		in.close()
	}
	return done, err
}

func (in *install) close() {
	if in.reader != nil {
		_ = in.reader.Close() // it was only read
		in.reader = nil
	}
}

var errNoSpace = fmt.Errorf("%w: the disk is full", errGivenUp)

// giveUpForSpace gives up the installations on a full disk, since their files may be what fills it. That of the metadata group is small,
// and waits, as does one whose file may be the only copy. All wait without Config.OnDamage: nobody would fetch another copy.
func (s *replicaSet) giveUpForSpace() error {
	for s.cfg.OnDamage != nil {
		i := slices.IndexFunc(s.sorted, func(g *group) bool { return g.installing() && g.id != ring.MetaPartition && !g.installsOnlyCopy() })
		if i < 0 {
			break
		}
		if err := s.giveUp(s.sorted[i], errNoSpace); err != nil {
			return err
		}
	}
	return nil
}

// giveUp ends an installation as a crash would that also deletes the file. Raft has promised nothing for the snapshot yet, so the replica
// goes on with its log. It is halted if the installation has touched its state.
func (s *replicaSet) giveUp(g *group, why error) error {
	in := cmp.Or(g.install, g.restore)
	in.close()
	s.discard(g.id, in.file, why)
	if err := s.reopen(g); err != nil {
		return err
	}
	if g.restore != nil {
		s.groups[g.id].distrust() // the reason for the restore may be known only in memory
	}
	return nil
}

func (s *replicaSet) discard(p ring.PartitionID, file SnapshotFile, why error) {
	s.cfg.Logger.Warn("a raft snapshot is not installed; the node will fetch another one", "partition", p, "err", why)
	file.Remove()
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
	g.backlogged = false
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

// openAtStart resumes an installation that a crash has interrupted, or else calls openGroup. A running node must not resume one, because
// the file of an installation that it has given up may still exist.
func (s *replicaSet) openAtStart(p ring.PartitionID) error {
	state, _ := s.cfg.Log.HardState(p)
	marker, err := s.readMarker(p)
	if err != nil || state.Removed || marker.Kind != layout.InstallMarker {
		return s.openGroup(p)
	}
	file, m, err := s.openSnapshot(marker.File)
	if err != nil {
		s.cfg.Logger.Warn("the raft snapshot that was being installed is gone or unreadable", "partition", p, "err", err)
		return s.openGroup(p)
	}
	return s.resumeInstall(p, replica.ID(state.Replica), file, m)
}

func (s *replicaSet) openSnapshot(name string) (SnapshotFile, layout.Meta, error) {
	file, err := s.cfg.OpenSnapshot(name)
	if err != nil {
		return nil, layout.Meta{}, err
	}
	var m layout.Meta
	r, err := file.Open()
	if err == nil {
		m, err = snapshot.ReadMeta(r)
		_ = r.Close() // it was only read
	}
	if err != nil {
		file.Remove()
	}
	return file, m, err
}

// resumeInstall opens a replica as halted, and has the next turns install a file with the Meta m. So the start of a node does not take as
// long as a partition is large. Only the metadata group's is installed at once, because the node starts from it.
func (s *replicaSet) resumeInstall(p ring.PartitionID, id replica.ID, file SnapshotFile, m layout.Meta) error {
	g, err := s.openHalted(p, id)
	if err != nil {
		return err
	}
	if s.disk.logOutdated(p, m) {
		g.install = &install{file: file, meta: m} // it takes no messages, or the leader would send another snapshot
	} else {
		g.restore = &install{file: file, meta: m, resumed: true}
	}
	for p == ring.MetaPartition && s.groups[p] == g {
		done, err := s.stepInstallOf(g)
		if done {
			return s.endRestore(g)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// errUnfinished is the damage of a replica whose installation was given up.
var errUnfinished = fmt.Errorf("%w: the installation of a raft snapshot was aborted, so the replica has no data", engine.ErrCorrupt)
