package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// State returns members and placement as this node has applied them, nil before the first.
func (w *Worker) State() *meta.State { return w.placement.state }

// readState loads members, placement and feature level from the metadata partition. If that is damaged, the node goes on with what it
// knows until the replica is restored.
func (w *Worker) readState() error {
	g := w.replicas.groups[ring.MetaPartition]
	if g == nil {
		return nil
	}
	err := w.loadState()
	if errors.Is(err, engine.ErrCorrupt) && !errors.Is(err, engine.ErrFailed) { // a failed sync is final, whatever its cause
		g.foundDamage(err)
		return nil
	}
	return err
}

// anyMoved reports whether a member has another gossip address than in the earlier state, which may be nil.
func anyMoved(earlier, s *meta.State) bool {
	return earlier != nil && slices.ContainsFunc(earlier.Nodes, func(was meta.Node) bool {
		is, ok := s.Node(was.ID)
		return ok && is.Gossip != was.Gossip
	})
}

func (w *Worker) loadState() error {
	v := w.cfg.Engine.View()
	defer v.Close()
	item, err := storage.Get(v, ring.MetaPartition, []byte(meta.Key))
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read cluster state: %w", err)
	}
	if w.placement.state == nil || w.placement.version != item.Version { // most writes of the metadata group are reports
		if err := w.adoptState(&item); err != nil {
			return err
		}
	}
	item, err = storage.Get(v, ring.MetaPartition, []byte(meta.UpgradeKey))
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
	if err := w.Raise(u.Level); err != nil {
		return err
	}
	return w.loadIndexes(v)
}

// adoptState decodes members and placement, and reports them.
func (w *Worker) adoptState(item *storage.Item) error {
	s, err := meta.Decode(item.Value)
	if err != nil {
		return err
	}
	if w.placement.state != nil && w.placement.state.Replicas != s.Replicas {
		// The metadata group goes first: operators see only the partitions move, and rely on the new number once these have arrived.
		w.replicas.groups[ring.MetaPartition].rep.SkipReconfigureDelay()
	}
	if anyMoved(w.placement.state, s) { // after a crash, the stored addresses may be this node's only way to the others
		if err := w.Sync(); err != nil {
			return err
		}
	}
	w.placement.setState(s)
	w.placement.version = item.Version
	if w.cfg.OnState != nil {
		w.cfg.OnState(s)
	}
	return nil
}

// placement is where the replicas of each group belong, and which of them should lead.
type placement struct {
	state   *meta.State     // nil before the first
	version command.Version // of the key that has state
	lowDisk []ring.NodeID   // nodes whose disks are nearly full
	advice  leaders.Advice
	weights leaders.Weights
	zones   map[ring.NodeID]string // includes nodes that have left, since a group may still count their votes

	down, removed []ring.NodeID // see replica.Target
}

func (pl *placement) setState(s *meta.State) {
	weights := make(leaders.Weights, len(s.Nodes))
	pl.down, pl.removed = nil, nil
	for _, n := range s.Present() {
		weights[n.ID] = n.Weight
		if n.Down {
			pl.down = append(pl.down, n.ID)
		}
		if n.Removing {
			pl.removed = append(pl.removed, n.ID)
		}
	}
	pl.state, pl.weights = s, weights.IfUneven()
	pl.zones = make(map[ring.NodeID]string, len(s.Nodes))
	for _, n := range s.Nodes {
		pl.zones[n.ID] = n.Zone
	}
}

// partitions returns their number, or 0 while it is not known.
func (pl *placement) partitions() int {
	if pl.state == nil {
		return 0
	}
	return pl.state.Partitions
}

func (pl *placement) target(p ring.PartitionID) replica.Target {
	if pl.state == nil {
		return replica.Target{}
	}
	t := pl.state.Target(p)
	if p == ring.MetaPartition {
		t = pl.state.MetaTarget()
	}
	t.LowDisk, t.Zones = pl.lowDisk, pl.zones
	t.Down, t.Removed = pl.down, pl.removed
	return t
}

// rankedTarget returns the group's target with its voters in the order in which they should lead.
func (pl *placement) rankedTarget(p ring.PartitionID) replica.Target {
	t := pl.target(p)
	t.Voters, t.Avoid = leaders.Rank(pl.advice, p, t.Voters), pl.advice.Sick
	return t
}

func (pl *placement) preferredLeader(p ring.PartitionID) replica.ID {
	if t := pl.rankedTarget(p); len(t.Voters) > 0 {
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
func (w *Worker) Level() feature.Level { return w.cfg.Log.Level() }

// Raise adopts a feature level. After that, an older build refuses this node's data directory. A *NewerClusterError changes
// nothing. Any other error is final.
func (w *Worker) Raise(level feature.Level) error {
	if level > feature.Newest {
		return &NewerClusterError{Level: level}
	}
	if level <= w.Level() {
		return nil
	}
	if err := w.cfg.Log.Raise(level); err != nil {
		w.err = err
		return err
	}
	w.cfg.Logger.Info("adopted a higher feature level of the cluster", "feature_level", level)
	w.cfg.reportLevel()
	return nil
}

func (c *Config) reportLevel() {
	if c.OnLevel != nil {
		c.OnLevel(c.Log.Level())
	}
}
