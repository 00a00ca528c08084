package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replica"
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
	for _, g := range w.sorted {
		if w.state != nil && !g.installing() && !g.rep.Leading() && !w.target(g.id).Holds(g.rep.ID()) {
			out = append(out, GCCandidate{Partition: g.id, Replica: g.rep.ID()})
		}
	}
	return out
}

// DestroyReplica destroys the replica with this ID, if it exists. The caller must know from the group's leader that the replica
// is no member and will not become one.
func (w *Worker) DestroyReplica(p ring.PartitionID, id replica.ID) error {
	g := w.groups[p]
	if g == nil || g.rep.ID() != id || g.installing() {
		return nil
	}
	return w.destroy(g)
}

// destroy writes a tombstone to the log and starts to delete the replica's data.
func (w *Worker) destroy(g *group) error {
	state, _ := w.log.HardState(g.id)
	state.Replica, state.Removed = uint64(g.rep.ID()), true
	w.batch.Clear()
	w.batch.SetHardState(g.id, state)
	w.batch.Remove(g.id)
	if err := w.log.Write(&w.batch, true); err != nil {
		return fmt.Errorf("destroy replica of partition %d: %w", g.id, err)
	}
	w.closeGroup(g)
	if w.cfg.Changes != nil {
		w.cfg.Changes.Forget(g.id)
	}
	w.removeGroup(g)
	w.logger.Debug("replica removed", "partition", g.id, "replica", g.rep.ID().String())
	w.startDeletion(g.id)
	return nil
}

// removeGroup removes a group from all of the worker's lists.
func (w *Worker) removeGroup(g *group) {
	g.removeReceived()
	if w.cfg.States != nil {
		w.cfg.States.ReplicaRemoved(g.id)
	}
	delete(w.groups, g.id)
	w.sorted = without(w.sorted, g)
	w.scheduled = without(w.scheduled, g)
	w.janitor.expireAgain = without(w.janitor.expireAgain, g)
	w.delayedGroups = without(w.delayedGroups, g)
}

// deletion deletes the data of a destroyed replica in steps.
type deletion struct {
	partition ring.PartitionID
	steps     *snapshot.Dropper
	wipe      wipe
}

func (w *Worker) deleting(p ring.PartitionID) bool {
	return slices.ContainsFunc(w.deletions, func(d *deletion) bool { return d.partition == p })
}

func (w *Worker) startDeletion(p ring.PartitionID) {
	w.deletions = append(w.deletions, &deletion{partition: p, steps: snapshot.NewDropper(w.engine, p)})
}

// resumeDeletion continues a deletion that a crash interrupted.
func (w *Worker) resumeDeletion(p ring.PartitionID) error {
	v := w.engine.View()
	defer v.Close()
	marker, err := layout.ReadMarker(v, p)
	m, metaErr := layout.ReadMeta(v, p)
	if err = errors.Join(err, metaErr); errors.Is(err, engine.ErrCorrupt) || marker.Kind != layout.NoMarker || m.Applied > 0 {
		w.startDeletion(p)
		return nil
	}
	return err
}

func (w *Worker) stepDeletions() error {
	if len(w.deletions) == 0 {
		return nil
	}
	d := w.deletions[0]
	done, err := d.steps.Step()
	w.sync.dirty, w.sync.deletions = true, true
	if done {
		w.deletions = w.deletions[1:]
		return nil
	}
	restart, err := d.wipe.mustRestart(w, d.partition, err)
	if restart {
		d.steps = snapshot.NewDropper(w.engine, d.partition)
	}
	return err
}
