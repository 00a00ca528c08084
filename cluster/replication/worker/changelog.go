package worker

import (
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// startChangeLog starts to record the changes of a group for watchers, from its present state on.
func (g *group) startChangeLog() {
	if g.host.cfg.Changes == nil || g.id == ring.MetaPartition {
		return
	}
	g.part.RecordChanges()
	g.host.cfg.Changes.SetApplied(g.id, g.part.Meta().Applied)
}

// pauseChangeLog is called before a replica's state is replaced.
func (g *group) pauseChangeLog() {
	if g.host.cfg.Changes != nil && g.id != ring.MetaPartition {
		g.host.cfg.Changes.SetApplied(g.id, 0)
	}
}

// takeChanges appends the changes of groups in the present batch.
func takeChanges(changes []change.Batch, groups []*group) []change.Batch {
	for _, g := range groups {
		if g.id == ring.MetaPartition {
			continue
		}
		if c := g.part.TakeChanges(); c.From < c.Through {
			changes = append(changes, c)
		}
	}
	return changes
}
