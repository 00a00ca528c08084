package keys

import (
	"context"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
)

// AppliedIndexes implements watch.Cluster. It asks each leading node once (L2), and then one by one for the partitions that are left.
func (s *WatchSource) AppliedIndexes(ctx context.Context) ([]uint64, error) {
	indexes, left := s.askLeaders(ctx, nil)
	err := router.FanOutOrFail(ctx, len(left), func(ctx context.Context, i int) (err error) {
		indexes[left[i]], err = s.AppliedIndex(ctx, left[i])
		return err
	})
	if err != nil {
		return nil, router.ReadError(err)
	}
	return indexes, nil
}

// LeaderIndexes asks each node that leads some of the partitions once for their AppliedIndex; nil stands for all. The result is by partition,
// and has 0 for those without an answer.
func (s *WatchSource) LeaderIndexes(ctx context.Context, asked []ring.PartitionID) []uint64 {
	indexes, _ := s.askLeaders(ctx, asked)
	return indexes
}

// askLeaders is LeaderIndexes, and also returns the partitions without an answer.
func (s *WatchSource) askLeaders(ctx context.Context, asked []ring.PartitionID) (indexes []uint64, left []ring.PartitionID) {
	indexes = make([]uint64, s.Partitions())
	if len(indexes) == 0 {
		return nil, nil
	}
	shares := s.cfg.Router.Shares(asked, 0)
	left, _ = router.AskShares(ctx, shares, func(ctx context.Context, i int) ([]ring.PartitionID, error) {
		node, partitions := shares[i].Node, shares[i].Partitions
		got, err := router.CallNode(ctx, s.cfg.Router, node, &s.appliedIndexes, 0, partitions)
		if err == nil && len(got) == len(partitions) {
			for j, p := range partitions {
				indexes[p] = got[j]
			}
		}
		return slices.DeleteFunc(slices.Clone(partitions), func(p ring.PartitionID) bool { return indexes[p] != 0 }), nil
	})
	return indexes, left
}

// PartitionIndex is AppliedIndexes for a watch of one partition.
func (s *WatchSource) PartitionIndex(ctx context.Context, p ring.PartitionID) (uint64, error) {
	index, err := s.AppliedIndex(ctx, p)
	return index, router.ReadError(err)
}

// AppliedIndex asks the leader of p for an index at or above everything acknowledged before the call.
func (s *WatchSource) AppliedIndex(ctx context.Context, p ring.PartitionID) (uint64, error) {
	return router.Call(ctx, s.cfg.Router, &s.appliedIndex, p, router.Options{Repeatable: true}, struct{}{})
}

func (s *WatchSource) appliedIndexLocal(ctx context.Context, p ring.PartitionID, _ struct{}) (uint64, error) {
	refused, err := s.awaitAcknowledged(ctx, []ring.PartitionID{p})
	switch index := s.changes.Through(p); {
	case err != nil:
		return 0, err
	case len(refused) > 0:
		return 0, refused[0].Err
	case index == 0: // the replica was removed meanwhile
		return 0, &replica.NotLeaderError{Partition: p}
	default:
		return index, nil
	}
}

// appliedIndexesLocal is appliedIndexLocal for several partitions. The index is 0 where that would fail.
func (s *WatchSource) appliedIndexesLocal(ctx context.Context, _ ring.PartitionID, partitions []ring.PartitionID) ([]uint64, error) {
	refused, err := s.awaitAcknowledged(ctx, partitions)
	if err != nil {
		return nil, err
	}
	indexes := make([]uint64, len(partitions))
	for i, p := range partitions {
		if !slices.ContainsFunc(refused, func(r executor.Refusal) bool { return r.Partition == p }) {
			indexes[i] = s.changes.Through(p)
		}
	}
	return indexes, nil
}

// maxCommitWait limits how long a watch waits for transactions that may have committed. They take longer only if another partition
// has just lost its leader. Then their changes reach the watcher, although they may have been acknowledged before.
const maxCommitWait = 2 * time.Second

// awaitAcknowledged waits until the change log has all acknowledged changes of those partitions that this node leads.
func (s *WatchSource) awaitAcknowledged(ctx context.Context, partitions []ring.PartitionID) ([]executor.Refusal, error) {
	var locked []executor.LockedPartition
	led, err := s.cfg.Executor.ConfirmAll(ctx, partitions)
	if err == nil {
		locked, err = s.cfg.Executor.Locks(ctx, &led, nil, nil)
	}
	if err != nil || len(locked) == 0 {
		return led.Refused, err
	}
	// A transaction is acknowledged once it has committed in one partition; the others follow.
	wait, cancel := context.WithTimeout(ctx, maxCommitWait)
	defer cancel()
	for _, l := range locked {
		for _, key := range slices.Concat(l.Keys, l.Ranges) {
			if _, err := s.cfg.Executor.ConfirmKeyRead(wait, l.Partition, key); err != nil {
				break
			}
		}
	}
	return led.Refused, nil
}
