package membership

import (
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
)

// Each start of a node changes both records of the metadata group, and all nodes may start at once. So they send these changes to one
// node, which combines them. That is the group's leader, but any node would do.

// startChange is such a change. It travels as JSON.
type startChange struct {
	// Now replaces the member's entry if that is still Was. Both have the same place in the placement.
	Was   meta.Node  `json:"was,omitzero"`
	Now   meta.Node  `json:"now,omitzero"`
	Build meta.Build `json:"build,omitzero"` // is recorded instead, unless a later start has recorded one
}

var errEntryChanged = errors.New("the node's entry in the cluster state has changed meanwhile")

// sendStart has the leader of the metadata group apply a change. If that is not known or out of reach, this node does.
func (c *ClusterState) sendStart(ctx context.Context, change startChange) error {
	to := c.router.Leader(ring.MetaPartition)
	if to == 0 || !c.router.Reaches(to) {
		to = c.router.Self()
	}
	_, err := router.CallNode(ctx, c.router, to, &c.start, 0, change)
	return err
}

func (c *ClusterState) applyStart(ctx context.Context, _ ring.PartitionID, change startChange) (struct{}, error) {
	if change.Build.Node != 0 {
		return struct{}{}, c.upgrades.change(ctx, func(u *meta.Upgrade) (*meta.Upgrade, error) {
			return record(withLevel(u, c.level()), change.Build)
		})
	}
	return struct{}{}, c.states.change(ctx, func(s *meta.State) (*meta.State, error) { return replaceEntry(s, change.Was, change.Now) })
}

func record(u *meta.Upgrade, b meta.Build) (*meta.Upgrade, error) {
	if slices.ContainsFunc(u.Builds, func(old meta.Build) bool { return old.Node == b.Node && old.Incarnation > b.Incarnation }) {
		return nil, meta.ErrNoChange
	}
	return u.Record(b)
}

func replaceEntry(s *meta.State, was, now meta.Node) (*meta.State, error) {
	i := slices.Index(s.Nodes, was)
	if i < 0 {
		return nil, errEntryChanged
	}
	next := *s
	next.Nodes = slices.Clone(s.Nodes)
	next.Nodes[i] = now
	next.Epoch++
	return &next, nil
}

// changeOwnEntry is Change for a function that gives this node a new incarnation. It fails if the node's entry changes meanwhile. Other
// members may change meanwhile, so the result is a State that was stored only if this node has applied none.
func (c *ClusterState) changeOwnEntry(ctx context.Context, fn func(*meta.State) (*meta.State, error)) (*meta.State, error) {
	if c.router.State() == nil {
		return c.Change(ctx, fn)
	}
	s, err := c.ReadState(ctx)
	if err != nil {
		return nil, err
	}
	next, err := fn(s)
	if err != nil {
		return nil, err
	}
	was, _ := s.Node(c.proc.ID())
	now, _ := next.Node(c.proc.ID())
	if len(next.Nodes) != len(s.Nodes) || now.Zone != was.Zone || now.Weight != was.Weight { // the placement changes too
		return c.Change(ctx, fn)
	}
	return next, c.sendStart(ctx, startChange{Was: was, Now: now})
}
