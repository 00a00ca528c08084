package membership

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
)

// ErrRegroupRefused is returned when a regroup would stall or fill a disk. The error says why, and what helps. Nothing was done.
var ErrRegroupRefused = errors.New("the cluster cannot be regrouped now")

// Regroup records the placement of meta.State.Regroup, and returns what that moves. The groups' leaders do the rest, as after a join.
// If little would be gained, the Plan has no moves. Errors: ErrRegroupRefused, ErrChangeUnderWay, ErrNotMember, and those of a write.
func (m *Members) Regroup(ctx context.Context) (Plan, error) {
	if !m.proc.IsMember() {
		return Plan{}, router.ErrNotMember
	}
	var plan Plan
	_, err := m.state.Change(ctx, func(now *meta.State) (next *meta.State, err error) {
		next, plan, err = m.planRegroup(ctx, now) // again if the state changes meanwhile
		if err == nil && next == now {
			return nil, meta.ErrNoChange
		}
		return next, err
	})
	if err != nil {
		return Plan{}, err
	}
	if plan.After != plan.Before {
		m.proc.Logger.Info("regrouping the replicas", "copies", plan.ReplicasMoved, "bytes", plan.Bytes)
	}
	return plan, nil
}

// planRegroup returns the State after a regroup, or why there can be none. next is now if little would be gained.
//
// No data depends on these checks: a leader removes a voter only after its successor has caught up (replica.NextAction).
func (m *Members) planRegroup(ctx context.Context, now *meta.State) (next *meta.State, _ Plan, _ error) {
	figures := m.monitor.NodeFigures(ctx, now)
	if err := checkMembersForRegroup(now, figures); err != nil {
		return nil, Plan{}, err
	}
	next, err := now.Regroup()
	if errors.Is(err, meta.ErrNoChange) {
		return now, comparePlacements(now, now, nil, m.copyRate), nil
	}
	if err != nil {
		return nil, Plan{}, err
	}
	moves, err := m.groups.movesTo(ctx, now)
	if err != nil {
		return nil, Plan{}, err
	}
	if len(moves) > 0 { // the disks would have to hold these copies too
		return nil, Plan{}, fmt.Errorf(`%w: replicas of %d of %d partitions are moving. Regroup once they have arrived; `+
			`"ringkv status --watch" shows the progress`, ErrChangeUnderWay, len(moves), now.Partitions)
	}
	hot, err := m.monitor.Sizes(ctx)
	if err != nil {
		return nil, Plan{}, err
	}
	if len(hot.Silent) > 0 { // the sizes of their partitions are missing
		return nil, Plan{}, refuseRegroup(reasonDown, hot.Silent)
	}
	if err := checkDisksForRegroup(now, next, figures, hot.Partitions); err != nil {
		return nil, Plan{}, err
	}
	return next, comparePlacements(now, next, hot.Partitions, m.copyRate), nil
}

const reasonDown = "nodes are down or do not answer: %s. Start them, or remove those that won't come back"

// checkMembersForRegroup refuses a regroup unless all members answer, take replicas and are undamaged.
func checkMembersForRegroup(s *meta.State, figures map[ring.NodeID]*health.Figures) error {
	var leaving, down, damaged []string
	for _, n := range s.Present() {
		switch f := figures[n.ID]; {
		case n.State == meta.Draining:
			leaving = append(leaving, n.Name)
		case f == nil || n.Down:
			down = append(down, n.Name)
		case f.DamagedReplicas > 0 || len(f.UnequalPartitions) > 0:
			damaged = append(damaged, n.Name)
		}
	}
	switch {
	case len(leaving) > 0:
		return refuseRegroup(`nodes are drained or leaving: %s. Finish their removal, or run "ringkv drain NODE --undo"`, leaving)
	case len(down) > 0:
		return refuseRegroup(reasonDown, down)
	case len(damaged) > 0:
		return refuseRegroup(`nodes report damaged or unequal replicas: %s. Wait for their repair; "ringkv status" says what to do`, damaged)
	}
	return nil
}

// checkDisksForRegroup refuses a regroup unless each node has room for all its new replicas beside its old ones. An old replica is deleted
// only after other nodes have received theirs, and these may be waiting for space too.
func checkDisksForRegroup(now, next *meta.State, figures map[ring.NodeID]*health.Figures, sizes []monitor.PartitionLoad) error {
	var full []string
	for _, n := range now.Present() {
		var stored, file int64 // the file of a raft snapshot is deleted after its installation, and the next one waits for that space
		gains := false
		for p, size := range sizes {
			if replica.IsOn(next.Placement[p], n.ID) && !replica.IsOn(now.Placement[p], n.ID) {
				gains = true
				stored += transfer.SpaceToInstall(size.Keys, size.Bytes) - int64(size.Bytes) + fieldindex.DiskSpace(size.IndexBytes)
				file = max(file, int64(size.Bytes))
			}
		}
		f := figures[n.ID]
		if need, room := stored+file, f.DiskFree-f.DiskReserve; gains && (need > room || f.DiskLevel > 0) {
			full = append(full, fmt.Sprintf("%s needs %d MiB and has %d MiB", n.Name, need>>20+1, max(room, 0)>>20))
		}
	}
	if len(full) > 0 {
		return refuseRegroup("disks might fill: %s above --min-free-bytes. Free space there, or add nodes first", full)
	}
	return nil
}

func refuseRegroup(format string, nodes []string) error {
	return fmt.Errorf("%w: %s", ErrRegroupRefused, fmt.Sprintf(format, strings.Join(nodes, ", ")))
}
