package worker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// GCCandidate is a replica outside the placement.
type GCCandidate struct {
	Partition ring.PartitionID
	Replica   replica.ID
}

// GCCandidates lists the local replicas that are outside the placement and do not lead. Before DestroyReplica, the group's
// leader must confirm that it does not need them: the placement known here may be outdated.
func (w *Worker) GCCandidates() []GCCandidate {
	var out []GCCandidate
	for _, g := range w.replicas.sorted {
		if w.placement.state != nil && !g.installing() && !g.rep.Leading() && !g.hasPlace() {
			out = append(out, GCCandidate{Partition: g.id, Replica: g.rep.ID()})
		}
	}
	return out
}

// hasPlace reports whether the placement has this replica, or the group has kept it instead of a newer one on this node (see
// replica.NextAction). A voter that was removed without noticing also has its own ID among the voters. But no leader addresses it, so it
// campaigns after an election timeout and forgets its leader. A damaged one may never campaign.
func (g *group) hasPlace() bool {
	id, t := g.rep.ID(), g.host.placement.target(g.id)
	follows := g.healthy() && g.rep.Leader() != 0 && slices.Contains(g.rep.Conf().GetVoters(), uint64(id))
	return t.Holds(id) || follows && replica.IsOn(t.Voters, id.Node())
}

// DestroyReplica destroys the replica with this ID, if it exists. The caller must know from the group's leader that the replica
// is no member and will not become one. An error is final.
func (w *Worker) DestroyReplica(p ring.PartitionID, id replica.ID) error {
	g := w.replicas.groups[p]
	if g == nil || g.rep.ID() != id || g.installing() {
		return nil
	}
	err := w.replicas.destroy(g)
	w.err = cmp.Or(w.err, err)
	return err
}

// destroy writes a tombstone to the log and starts to delete the replica's data.
func (s *replicaSet) destroy(g *group) error {
	state, _ := s.cfg.Log.HardState(g.id)
	state.Replica, state.Removed = uint64(g.rep.ID()), true
	s.disk.batch.SetHardState(g.id, state)
	s.disk.batch.Remove(g.id)
	if err := s.disk.writeRecord(true); err != nil {
		return fmt.Errorf("destroy replica of partition %d: %w", g.id, err)
	}
	s.remove(g)
	if s.cfg.Changes != nil {
		s.cfg.Changes.Forget(g.id)
	}
	s.cfg.Logger.Debug("replica removed", "partition", g.id, "replica", g.rep.ID().String())
	s.startDeletion(g.id)
	return nil
}

// remove fails everything that waits for a replica, and takes it out of the set.
func (s *replicaSet) remove(g *group) {
	g.failPending()
	g.removeReceived()
	if s.cfg.States != nil {
		s.cfg.States.ReplicaRemoved(g.id)
	}
	delete(s.groups, g.id)
	s.sorted = without(s.sorted, g)
	s.onRemove(g)
}

// deletion deletes in steps the data of a destroyed replica, or the remains of an installation that was given up.
type deletion struct {
	partition ring.PartitionID
	steps     *snapshot.Dropper
	wipe      wipe
}

func (s *replicaSet) deleting(p ring.PartitionID) bool {
	return slices.ContainsFunc(s.deletions, func(d *deletion) bool { return d.partition == p })
}

func (s *replicaSet) startDeletion(p ring.PartitionID) {
	s.deletions = append(s.deletions, &deletion{partition: p, steps: snapshot.NewDropper(s.cfg.Engine, p)})
}

// startClearing starts a deletion that leaves the marker, for a replica that stays.
func (s *replicaSet) startClearing(p ring.PartitionID) {
	s.cancelDeletion(p)
	s.startDeletion(p)
	s.deletions[len(s.deletions)-1].steps.KeepMarker = true
}

func (s *replicaSet) cancelDeletion(p ring.PartitionID) {
	s.deletions = slices.DeleteFunc(s.deletions, func(d *deletion) bool { return d.partition == p })
}

// resumeDeletion continues a deletion that a crash interrupted.
func (s *replicaSet) resumeDeletion(p ring.PartitionID) error {
	v := s.cfg.Engine.View()
	defer v.Close()
	marker, err := layout.ReadMarker(v, p)
	m, metaErr := layout.ReadMeta(v, p)
	if err = errors.Join(err, metaErr); errors.Is(err, engine.ErrCorrupt) || marker.Kind != layout.NoMarker || m.Applied > 0 {
		s.startDeletion(p)
		return nil
	}
	return err
}

func (s *replicaSet) stepDeletions() error {
	if len(s.deletions) == 0 {
		return nil
	}
	d := s.deletions[0]
	done, err := d.steps.Step()
	s.disk.sync.dirty, s.disk.sync.deletions = true, true
	restart := false
	if !done {
		restart, err = s.mustRestart(&d.wipe, d.partition, err)
	}
	switch {
	case done:
		s.deletions = s.deletions[1:]
	case errors.Is(err, errGivenUp): // MarkLosses or the next start of the node tries again
		s.cfg.Logger.Warn("the data of a former replica is not deleted yet", "partition", d.partition, "err", err)
		s.deletions = s.deletions[1:]
		return nil
	case restart:
		keep := d.steps.KeepMarker
		d.steps = snapshot.NewDropper(s.cfg.Engine, d.partition)
		d.steps.KeepMarker = keep
	}
	return err
}
