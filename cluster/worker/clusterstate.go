package worker

import (
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// State returns members and placement as this node has applied them, nil before the first.
func (w *Worker) State() *meta.State { return w.state }

// readState loads members, placement and feature level from the metadata partition. If that is damaged, the node goes on with what it
// knows until the replica is restored.
func (w *Worker) readState() error {
	g := w.groups[ring.MetaPartition]
	if g == nil {
		return nil
	}
	err := w.loadState()
	if errors.Is(err, engine.ErrCorrupt) {
		g.foundDamage(err)
		return nil
	}
	return err
}

func (w *Worker) loadState() error {
	v := w.engine.View()
	defer v.Close()
	item, err := storage.Get(v, ring.MetaPartition, []byte(meta.Key))
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read cluster state: %w", err)
	}
	s, err := meta.Decode(item.Value)
	if err != nil {
		return err
	}
	if w.state != nil && w.state.Replicas != s.Replicas {
		// The metadata group goes first: operators see only the partitions move, and rely on the new number once these have arrived.
		w.groups[ring.MetaPartition].rep.SkipReconfigureDelay()
	}
	w.state = s
	if w.cfg.OnState != nil {
		w.cfg.OnState(s)
	}
	return w.readLevel(v)
}

func (w *Worker) target(p ring.PartitionID) replica.Target {
	if w.state == nil {
		return replica.Target{}
	}
	t := w.state.Target(p)
	if p == ring.MetaPartition {
		t = w.state.MetaTarget()
	}
	t.LowDisk = w.lowDisk
	return t
}

func (w *Worker) preferredLeader(p ring.PartitionID) replica.ID {
	if w.state == nil {
		return 0
	}
	if t := w.rankedTarget(p); len(t.Voters) > 0 {
		return t.Voters[0]
	}
	return 0
}

// EarlyCommandError is returned by Turn if a log holds a command of a higher feature level than the cluster has. Members of an
// older build ignore such a command. Applying it would make the replicas differ, so the node stops.
type EarlyCommandError struct {
	Partition ring.PartitionID
	Index     uint64
	Level     feature.Level // of the command
	Cluster   feature.Level
}

func (e *EarlyCommandError) Error() string {
	return fmt.Sprintf("partition %d index %d: a command of feature level %d was proposed while the cluster is at level %d",
		e.Partition, e.Index, e.Level, e.Cluster)
}

// NewerClusterError is returned if this build does not understand the cluster's feature level.
type NewerClusterError struct{ Level feature.Level }

func (e *NewerClusterError) Error() string {
	return fmt.Sprintf("the cluster is at feature level %d, and this build of ringkv understands only %d: start a newer build",
		e.Level, feature.Newest)
}

// Level returns the feature level that this node has adopted.
func (w *Worker) Level() feature.Level { return w.log.Level() }

// Raise adopts a feature level. After that, an older build refuses this node's data directory. A *NewerClusterError changes
// nothing. Any other error is final.
func (w *Worker) Raise(level feature.Level) error {
	if level > feature.Newest {
		return &NewerClusterError{Level: level}
	}
	if level <= w.Level() {
		return nil
	}
	if err := w.log.Raise(level); err != nil {
		w.err = err
		return err
	}
	w.logger.Info("adopted a higher feature level of the cluster", "level", level)
	for _, g := range w.groups {
		g.recordTTLs()
	}
	w.notifyLevel()
	return nil
}

func (w *Worker) notifyLevel() {
	if w.cfg.OnLevel != nil {
		w.cfg.OnLevel(w.Level())
	}
}

// readLevel adopts the feature level in the metadata partition.
func (w *Worker) readLevel(r engine.Reader) error {
	item, err := storage.Get(r, ring.MetaPartition, []byte(meta.UpgradeKey))
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read upgrade state: %w", err)
	}
	u, err := meta.DecodeUpgrade(item.Value)
	if err != nil {
		return err
	}
	return w.Raise(u.Level)
}
