package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// measureFor limits the time that one report spends on sizes, so that it stays within askTimeout on a cold disk.
	measureFor = 200 * time.Millisecond
	// movingSizeKept is how old the size of a moving partition may be. Plans get new ones.
	movingSizeKept = 30 * time.Second

	// All partitions share clusterSamples records of each kind. The errors of many partitions cancel out.
	clusterSamples = 8192
	leastSamples   = 64
	mostSamples    = 1024
)

// size is all that a replica stores, as storage.EstimateSize finds it. It travels as JSON.
type size struct {
	Keys  uint64 `json:"k,omitempty"`
	Bytes uint64 `json:"s,omitempty"`
}

// Sizes returns what a copy of each partition carries. That is more than the keys and values that Hot counts, except where a released
// build leads. Only Partitions and Silent are set. Error: router.ErrNotMember.
func (m *Monitor) Sizes(ctx context.Context) (Hot, error) {
	s := m.cfg.Router.State()
	if !m.cfg.Member() || s == nil {
		return Hot{}, router.ErrNotMember
	}
	h := Hot{Partitions: make([]PartitionLoad, s.Partitions)}
	for _, a := range m.ask(ctx, s, query{Health: true, Sizes: true}) {
		if a.report == nil {
			h.Silent = append(h.Silent, a.node.Name)
		}
		for _, g := range a.groups() {
			if g.Leads && int(g.Partition) < s.Partitions {
				stored := a.sizeOf(&g)
				h.Partitions[g.Partition] = PartitionLoad{Partition: g.Partition, Keys: stored.Keys, Bytes: stored.Bytes}
			}
		}
	}
	return h, nil
}

// sizeOf returns the size of a group that the node leads.
func (a *answer) sizeOf(g *worker.GroupMembers) size {
	if stored, ok := a.report.Sizes[g.Partition]; ok {
		return stored
	}
	return size{g.Keys, g.Bytes}
}

// copiedBytes returns the size of a partition as its leader reports it, 0 if it does not.
func copiedBytes(answers []answer, p ring.PartitionID) int64 {
	for i := range answers {
		if r := answers[i].report; r != nil && r.Sizes[p].Bytes > 0 {
			return int64(r.Sizes[p].Bytes)
		}
	}
	return 0
}

// sizer measures what the replicas of this node store beyond their visible keys. The zero value is ready.
type sizer struct {
	mu       sync.Mutex // guards measured
	measured map[ring.PartitionID]hidden
}

// hidden is what a partition had beyond its visible keys at a time.
type hidden struct {
	size
	at time.Time
}

// reportSizes returns the sizes of the partitions that this node leads: of all, or else of those that may be copied now.
func (m *Monitor) reportSizes(s *meta.State, groups []worker.GroupMembers, all bool) map[ring.PartitionID]size {
	var wanted []*worker.GroupMembers
	for i := range groups {
		if g := &groups[i]; g.Leads && int(g.Partition) < s.Partitions && (all || m.mayBeCopied(s, g)) {
			wanted = append(wanted, g)
		}
	}
	if len(wanted) == 0 || m.cfg.View == nil {
		return nil
	}
	maxAge := movingSizeKept
	if all {
		maxAge = 0
	}
	v := m.cfg.View()
	defer v.Close()
	m.sizer.refresh(v, wanted, min(max(clusterSamples/s.Partitions, leastSamples), mostSamples), maxAge)
	return m.sizer.sizes(wanted)
}

func (m *Monitor) mayBeCopied(s *meta.State, g *worker.GroupMembers) bool {
	return slices.ContainsFunc(g.Behind, m.cfg.Alive) || len(g.Damaged) > 0 || isMoving(s, g)
}

// refresh measures those groups whose last measurement is at least maxAge old, the oldest first, until measureFor has passed.
func (z *sizer) refresh(v engine.Reader, groups []*worker.GroupMembers, samples int, maxAge time.Duration) {
	begin := time.Now()
	slices.SortStableFunc(groups, func(a, b *worker.GroupMembers) int { return z.last(a.Partition).at.Compare(z.last(b.Partition).at) })
	for _, g := range groups {
		if time.Since(begin) > measureFor || time.Since(z.last(g.Partition).at) < maxAge {
			return
		}
		keys, bytes, err := storage.EstimateSize(v, g.Partition, samples, g.HeldLocks)
		if err == nil { // the scrub reports damage
			z.note(g.Partition, size{keys - min(keys, g.Keys), bytes - min(bytes, g.Bytes)})
		}
	}
}

func (z *sizer) last(p ring.PartitionID) hidden {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.measured[p]
}

func (z *sizer) note(p ring.PartitionID, s size) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.measured == nil {
		z.measured = make(map[ring.PartitionID]hidden)
	}
	z.measured[p] = hidden{s, time.Now()}
}

// sizes adds the measurements to the visible keys. A group without one gets the mean bytes of the others.
func (z *sizer) sizes(groups []*worker.GroupMembers) map[ring.PartitionID]size {
	var sum, count uint64
	for _, g := range groups {
		if h := z.last(g.Partition); !h.at.IsZero() {
			sum += h.Bytes
			count++
		}
	}
	out := make(map[ring.PartitionID]size, len(groups))
	for _, g := range groups {
		h := z.last(g.Partition)
		if h.at.IsZero() {
			h.Bytes = sum / max(count, 1)
		}
		out[g.Partition] = size{g.Keys + h.Keys, g.Bytes + h.Bytes}
	}
	return out
}
