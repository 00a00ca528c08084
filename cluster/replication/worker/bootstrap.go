package worker

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// The log of every group in a new cluster starts at firstIndex, as if the group had been restored from a snapshot. No entry
// contains the first configuration, so members that are added later must start with a snapshot.
const (
	firstIndex = 10
	firstTerm  = 1
)

// Bootstrap writes the replicas of one of the first nodes of a new cluster: those of the metadata group and of all partitions
// that s places on the node. All members of a group start with the same state. level is a feature level that all of them
// understand, and the same for all. The node also adopts s.FirstLevel, which others may not know.
//
// The log and the engine must be empty. Both are durable when Bootstrap returns, the engine first. After an error or a crash,
// empty them before another attempt.
func Bootstrap(log *raftlog.Log, engine engine.Engine, s *meta.State, node ring.NodeID, level feature.Level) error {
	stored := *s
	stored.FirstLevel = 0
	state, err := stored.Encode()
	if err != nil {
		return err
	}
	upgrade, err := (&meta.Upgrade{Level: level}).Encode()
	if err != nil {
		return err
	}
	if err := log.Raise(max(level, min(s.FirstLevel, feature.Newest))); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	if err := storage.CreateIndex(engine); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	if _, err := storage.BuildIndex(engine, log.Level()); err != nil { // adds the groups, which takes one step while there are no keys
		return fmt.Errorf("bootstrap: %w", err)
	}
	var lb raftlog.Batch
	values := []metaValue{{meta.Key, state}, {meta.UpgradeKey, upgrade}}
	if err := bootstrapReplica(&lb, engine, ring.MetaPartition, node, s.MetaTarget(), values); err != nil {
		return err
	}
	for p := range s.Placement {
		if err := bootstrapReplica(&lb, engine, ring.PartitionID(p), node, s.Target(ring.PartitionID(p)), nil); err != nil {
			return err
		}
	}
	if err := engine.Sync(); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	if err := log.Write(&lb, true); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}

// metaValue is a key of the metadata partition and its first value.
type metaValue struct {
	key   string
	value []byte
}

// bootstrapReplica writes the node's replica of a group, if it has one.
func bootstrapReplica(
	lb *raftlog.Batch, engine engine.Engine, p ring.PartitionID, node ring.NodeID, members replica.Target, values []metaValue,
) error {
	all := slices.Concat(members.Voters, members.Learners)
	i := slices.IndexFunc(all, func(id replica.ID) bool { return id.Node() == node })
	if i < 0 {
		return nil
	}
	v := engine.View()
	part, err := storage.OpenPartition(v, p)
	v.Close()
	if err != nil {
		return err
	}
	b := engine.Batch()
	defer b.Discard()
	if err := bootstrapState(b, part, members, values); err != nil {
		return fmt.Errorf("bootstrap partition %d: %w", p, err)
	}
	if err := b.Commit(); err != nil {
		return fmt.Errorf("bootstrap partition %d: %w", p, err)
	}
	lb.Reset(p, firstIndex, firstTerm)
	lb.SetHardState(p, raftlog.HardState{Replica: uint64(all[i]), Term: firstTerm, Commit: firstIndex})
	return nil
}

func bootstrapState(b engine.Batch, part *storage.Partition, members replica.Target, values []metaValue) error {
	for i, v := range values {
		put := command.Append(nil, &command.Command{Kind: command.KindPut, Key: []byte(v.key), Value: v.value})
		if _, err := part.Apply(b, firstIndex-uint64(len(values)-i), firstTerm, put); err != nil {
			return err
		}
	}
	conf := &raftpb.ConfState{}
	for _, id := range members.Voters {
		conf.Voters = append(conf.Voters, uint64(id))
	}
	for _, id := range members.Learners {
		conf.Learners = append(conf.Learners, uint64(id))
	}
	if err := part.SetConf(firstIndex, firstTerm, replica.EncodeConf(conf)); err != nil {
		return err
	}
	return part.Flush(b)
}
