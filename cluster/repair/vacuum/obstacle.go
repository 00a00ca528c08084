package vacuum

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
)

const awaitMoves = `wait until "ringkv status" shows no moves`

// obstacle returns why this node cannot be vacuumed now, and the remedy, as the rest of a sentence. It returns "" if it can.
func (m *member) obstacle(ctx context.Context, placement uint64) (string, error) {
	s := m.Router.State()
	switch {
	case s == nil || placementOf(s) != placement:
		return "has another placement than the other nodes; " + awaitMoves, nil
	case m.DiskUsage() > worker.Normal:
		return "is short of disk space; free some or enlarge its disk, so that it has more than --min-free-bytes", nil
	}
	inv, err := m.inventory(ctx)
	if err != nil {
		return "", err
	}
	return cmp.Or(m.lossObstacle(&inv), m.replicaObstacle(s, &inv), m.fileObstacle()), nil
}

// lossObstacle looks for lost ranges. The engine also lists the mark of each damaged or halted replica as one, but replicaObstacle names
// those.
func (m *member) lossObstacle(inv *worker.Inventory) string {
	for _, lost := range m.Tables.Lost() {
		isMark := slices.ContainsFunc(inv.Replicas, func(r worker.InventoryReplica) bool {
			mark := layout.DamageMark(r.Partition)
			return r.Condition != replica.Healthy && bytes.Equal(lost.Start, mark.Start) && bytes.Equal(lost.End, mark.End)
		})
		if !isMark {
			return `has lost a range of keys to a damaged table; wait for the repair, or see "ringkv lost" if it does not come`
		}
	}
	return ""
}

func (m *member) replicaObstacle(s *meta.State, inv *worker.Inventory) string {
	lacking := m.placed(s)
	for _, r := range inv.Replicas {
		switch name := partitionName(r.Partition); {
		case r.Installing:
			return "is installing a replica of " + name + "; " + awaitMoves + " or problems"
		case r.Condition == replica.Halted:
			return "has a halted replica of " + name + `; see "ringkv status"`
		case r.Condition != replica.Healthy:
			return "has a damaged replica of " + name + `; see "ringkv status"`
		case r.Applied > 0:
			delete(lacking, r.Partition)
		}
	}
	if len(lacking) > 0 {
		return fmt.Sprintf("has yet to receive %d of its replicas; %s", len(lacking), awaitMoves)
	}
	return ""
}

// placed returns the groups of which this node should have a replica.
func (m *member) placed(s *meta.State) map[ring.PartitionID]bool {
	groups := map[ring.PartitionID]bool{ring.MetaPartition: true}
	for p, replicas := range s.Placement {
		if replica.IsOn(replicas, m.Router.Self()) {
			groups[ring.PartitionID(p)] = true
		}
	}
	return groups
}

// fileObstacle looks for files with copies of data that a vacuum must not delete. Each may be the last copy of something.
func (m *member) fileObstacle() string {
	for _, d := range []struct{ path, remedy string }{
		{datadir.Damaged(m.DataDir), "the node removes damaged tables once no replica lacks their keys; move other files away yourself"},
		{datadir.Replaced(m.DataDir), "these former replicas differed from the others, so delete them yourself once you do not need them"},
		{datadir.Snapshots(m.DataDir), "these are raft snapshots, so " + awaitMoves + ", and restart the node if they stay"},
	} {
		files, err := os.ReadDir(d.path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Sprintf("cannot list a directory: %v", err)
		}
		if len(files) > 0 {
			return fmt.Sprintf("has files in %s, which a vacuum never deletes; %s", d.path, d.remedy)
		}
	}
	return ""
}

// leftover returns what a task waits for if this node has data of a group outside the placement, and otherwise "".
func (m *member) leftover(stored []ring.PartitionID) string {
	placed := m.placed(m.Router.State())
	if i := slices.IndexFunc(stored, func(p ring.PartitionID) bool { return !placed[p] }); i >= 0 {
		return "waits until it has deleted its former replica of " + partitionName(stored[i])
	}
	return ""
}
