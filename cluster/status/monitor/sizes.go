package monitor

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
)

const (
	// measureFor limits the time that one report spends on sizes, so that it stays within askTimeout on a cold disk.
	measureFor = 200 * time.Millisecond

	// All partitions share clusterSamples records of each kind. The errors of many partitions cancel out.
	clusterSamples = 8192
	leastSamples   = 64
	mostSamples    = 1024
)

// Sizes returns what a copy of each partition carries, and what its receiver builds. A copy has more than the keys and values that Hot
// counts. Only Partitions and Silent are set. Error: router.ErrNotMember.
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
				h.Partitions[g.Partition] = PartitionLoad{Partition: g.Partition, Keys: g.Keys, Bytes: g.Bytes, IndexBytes: a.report.IndexBytes[g.Partition]}
			}
		}
	}
	return h, nil
}

// indexBytes returns the size of the entries of field indexes in the led partitions among groups, unless that is 0. The sizes of all
// partitions lie side by side in the engine, so even a cold disk needs few reads.
func indexBytes(v engine.Reader, groups []worker.GroupMembers) map[ring.PartitionID]int64 {
	sizes := make(map[ring.PartitionID]int64)
	for i := range groups {
		if g := &groups[i]; g.Leads {
			if bytes := indexing.NewReader(v).Bytes(g.Partition); bytes > 0 {
				sizes[g.Partition] = bytes
			}
		}
	}
	return sizes
}

// countStored adds what their replicas store beyond the visible keys to the Keys and Bytes of the led partitions among groups. Those that
// it cannot read, or does not reach within measureFor, get the mean extra bytes of the others. The scrub reports damage.
func countStored(v engine.Reader, groups []worker.GroupMembers, partitions int) {
	samples := min(max(clusterSamples/partitions, leastSamples), mostSamples)
	begin := time.Now()
	var extra, measured uint64
	var skipped []*worker.GroupMembers
	for i := range groups {
		g := &groups[i]
		if !g.Leads || g.Partition == ring.MetaPartition {
			continue
		}
		if time.Since(begin) > measureFor {
			skipped = append(skipped, g)
			continue
		}
		keys, bytes, err := storage.EstimateSize(v, g.Partition, samples, g.HeldLocks)
		if err != nil {
			skipped = append(skipped, g)
			continue
		}
		extra += bytes - min(bytes, g.Bytes) // the view is newer than g
		measured++
		g.Keys, g.Bytes = keys, bytes
	}
	for _, g := range skipped {
		g.Bytes += extra / max(measured, 1)
	}
}
