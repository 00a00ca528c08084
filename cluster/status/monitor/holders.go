package monitor

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
)

// Holders returns the nodes that have a replica of each partition now, complete and with a vote. While replicas move, these are not those
// of the placement s: an old replica stays until others have replaced it. Nodes that have their place come first, in the order of s.
//
// It asks the other nodes only until all groups have been found to match the placement, and then once for each change of it.
func (m *Monitor) Holders(ctx context.Context, s *meta.State) [][]ring.NodeID {
	placed := make([][]ring.NodeID, len(s.Placement))
	for p := range placed {
		placed[p] = replica.Nodes(s.Placement[p])
	}
	if m.settled.Load() == s.Epoch {
		return placed
	}
	_ = m.refresh(ctx) // if it takes too long, the last answers count
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.holders) != len(placed) {
		return placed
	}
	for p, now := range m.holders {
		staying := slices.DeleteFunc(placed[p], func(id ring.NodeID) bool { return !slices.Contains(now, id) })
		placed[p] = slices.Concat(staying, replica.Without(now, staying...))
	}
	return placed
}

// holdersOf are the members of all partitions. Where nobody has named them, those that were named before count.
func holdersOf(f *health.Facts, answers []answer, before [][]ring.NodeID) [][]ring.NodeID {
	out := make([][]ring.NodeID, len(f.Partitions))
	for i := range f.Partitions {
		p := &f.Partitions[i]
		if p.Assumed && len(before) == len(out) {
			out[i] = before[i]
			continue
		}
		out[i] = make([]ring.NodeID, 0, len(p.Voters))
		for _, v := range slices.Concat(p.Voters, p.Outgoing) {
			out[i] = append(out[i], answers[v].node.ID)
		}
	}
	return out
}

// isSettled reports whether all groups match the placement of s, and their leaders follow no older one. Then they stay as they are until
// the placement changes.
func isSettled(s *meta.State, answers []answer) bool {
	return !slices.Contains(reportedBy(s, answers, s.Epoch), false) && len(movesOf(s, answers)) == 0
}
