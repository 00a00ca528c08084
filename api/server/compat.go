package server

import (
	"context"

	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/scrub"
	"github.com/ringkv/ringkv/cluster/selfcheck"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
)

// Stats implements Store for programs that call it, or that wrap the result of ForNode. The server calls Metrics instead.
func (s nodeStore) Stats() Stats {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	st := s.n.Stats(ctx)
	out := Stats{
		GossipAlive: st.Alive, GossipSuspect: st.Suspect, GossipDead: st.Dead, Epoch: uint64(st.Epoch), Fsync: st.Fsync, Apply: st.Apply,
		EngineDiskBytes: st.EngineDisk, LogDiskBytes: st.LogDisk, DiskFreeBytes: st.DiskFree, DiskFullness: uint8(st.DiskSpace),
		ScrubPasses: st.Scrub.Passes, ScrubLastEnd: st.Scrub.LastEnd, ScrubRefilled: st.Scrub.Restored, ScrubDamaged: st.Scrub.Damaged,
		ExpiredKeys: st.Expired, ExpiryOverdue: st.ExpiryOverdue, LocksHeld: st.LocksHeld, LockWaiters: st.LockWaiters,
		UnequalReplicas: st.Replicas.Unequal, ReplacedReplicas: st.Replicas.Replaced,
	}
	for _, g := range st.Groups {
		if g.Partition != ring.MetaPartition {
			out.Partitions = append(out.Partitions, PartitionStats{
				ID: g.Partition, Role: Role(g.Role), Term: g.Term, Commit: g.Commit, Applied: g.Applied, Lag: g.Lag,
				Keys: g.Keys, Bytes: g.Bytes, Unpurged: g.Expired,
			})
		}
	}
	return out
}

// clusterStats is the inverse of nodeStore.Stats. It gives any Store the metrics that package cluster declares.
func clusterStats(st Stats) *cluster.Stats {
	out := &cluster.Stats{
		Alive: st.GossipAlive, Suspect: st.GossipSuspect, Dead: st.GossipDead, Epoch: uint32(st.Epoch), Fsync: st.Fsync, Apply: st.Apply,
		EngineDisk: st.EngineDiskBytes, LogDisk: st.LogDiskBytes, DiskFree: st.DiskFreeBytes, DiskSpace: worker.DiskUsage(st.DiskFullness),
		Scrub:   scrub.Stats{Passes: st.ScrubPasses, LastEnd: st.ScrubLastEnd, Restored: st.ScrubRefilled, Damaged: st.ScrubDamaged},
		Expired: st.ExpiredKeys, ExpiryOverdue: st.ExpiryOverdue, LocksHeld: st.LocksHeld, LockWaiters: st.LockWaiters,
		Replicas: selfcheck.Stats{Unequal: st.UnequalReplicas, Replaced: st.ReplacedReplicas},
	}
	for _, p := range st.Partitions {
		out.Groups = append(out.Groups, worker.GroupStatus{
			Partition: p.ID, Role: string(p.Role), Term: p.Term, Commit: p.Commit, Applied: p.Applied, Lag: p.Lag,
			Keys: p.Keys, Bytes: p.Bytes, Expired: p.Unpurged,
		})
	}
	return out
}
