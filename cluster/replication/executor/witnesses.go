package executor

import (
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
)

// AsWitness returns this node as it is now.
func (e *Executor) AsWitness() readindex.Witness {
	return readindex.Witness{Node: e.reads.router.Self(), Version: e.reads.check(&readindex.Request{}).Version}
}

// ConfirmAllBy is ConfirmAll for a reader that asks other nodes anyway: those that asks accepts. If they can confirm the leaderships, it
// sends no question of its own, and names them in Leaderships.Witnesses.
func (e *Executor) ConfirmAllBy(ctx context.Context, partitions []ring.PartitionID, asks func(ring.NodeID) bool) (Leaderships, error) {
	if !e.started.Load() {
		return Leaderships{}, router.ErrNotMember
	}
	l, err := e.confirmCovered(ctx, partitions, func(c *confirmation) (rest []ring.PartitionID, ok bool) {
		c.Witnesses, rest, ok = e.reads.index.Witnesses()
		return rest, ok && !slices.ContainsFunc(c.Witnesses, func(w readindex.Witness) bool { return !asks(w.Node) })
	})
	if errors.Is(err, readindex.ErrUnconfirmed) {
		return e.ConfirmAll(ctx, partitions)
	}
	return l, err
}
