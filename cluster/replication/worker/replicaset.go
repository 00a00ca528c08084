package worker

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// replicaSet opens, creates, repairs and destroys the replicas of a node.
type replicaSet struct {
	*host
	disk     *durability
	onRemove func(*group) // called when a group leaves the set

	groups    map[ring.PartitionID]*group
	sorted    []*group // the same groups, by number
	deletions []*deletion
	rewinds   uint64 // see Inventory.Rewinds
}

func (s *replicaSet) syncEngine() error { return s.disk.syncEngine(s.sorted) }

// openGroup opens a replica from the disk. It starts to delete what an unfinished installation has left. The marker stays, so such a
// replica opens halted.
func (s *replicaSet) openGroup(id ring.PartitionID) error {
	state, _ := s.cfg.Log.HardState(id)
	if state.Removed {
		return s.resumeDeletion(id)
	}
	marker, err := s.readMarker(id)
	if err != nil && !errors.Is(err, engine.ErrCorrupt) { // openReplica meets the damage too, and halts the replica
		return err
	}
	if err == nil && marker.Kind != layout.NoMarker {
		s.startClearing(id)
	}
	_, err = s.openReplica(id, replica.ID(state.Replica))
	return err
}

func (s *replicaSet) readMarker(id ring.PartitionID) (layout.Marker, error) {
	v := s.cfg.Engine.View()
	defer v.Close()
	return layout.ReadMarker(v, id)
}

// openReplica starts a replica from what the engine has of it. A damaged one starts too, since its votes and entries count.
func (s *replicaSet) openReplica(id ring.PartitionID, rid replica.ID) (*group, error) {
	part, err := s.openPartition(id)
	if errors.Is(err, engine.ErrCorrupt) {
		s.cfg.reportDamage(id, err)
		return s.openHalted(id, rid)
	}
	if err != nil {
		return nil, err
	}
	condition := replica.Healthy
	if s.hasLoss(id) {
		condition = replica.Damaged
		s.cfg.reportDamage(id, errLost)
		if part.Meta().Applied+1 < s.cfg.Log.FirstIndex(id) { // it has compacted its log while it was halted
			return s.openHalted(id, rid)
		}
	}
	return s.start(id, rid, part, part.Meta(), condition)
}

func (s *replicaSet) openPartition(id ring.PartitionID) (*storage.Partition, error) {
	v := s.cfg.Engine.View()
	defer v.Close()
	part, err := storage.OpenPartition(v, id)
	if errors.Is(err, storage.ErrPending) {
		return nil, errUnfinished
	}
	return part, err
}

// start starts a replica whose state machine is part, and which has applied what m says.
func (s *replicaSet) start(
	id ring.PartitionID, rid replica.ID, part *storage.Partition, m layout.Meta, c replica.Condition,
) (*group, error) {
	if err := s.disk.followSnapshot(id, m); err != nil {
		return nil, err
	}
	rep, err := replica.New(replica.Config{
		Group: id, ID: rid, Log: s.cfg.Log,
		Applied: m.Applied, AppliedTerm: m.AppliedTerm, Conf: m.Conf,
		ElectionTicks: s.cfg.ElectionTicks, HeartbeatTicks: s.cfg.HeartbeatTicks, InflightBytes: s.cfg.InflightBytes,
		Logger: raftLogger{s.cfg.Logger, id},
	})
	if err != nil {
		return nil, err
	}
	rep.SetCondition(c)
	g := &group{
		id: id, rep: rep, part: part, host: s.host, clock: Clock{m.Clock, s.now},
		durable: part.Meta().Applied, // the caller has synced the engine
		sending: make(map[replica.ID]*raftpb.Message),
	}
	s.groups[id] = g
	g.noteBacklog()
	g.startChangeLog()
	at, _ := slices.BinarySearchFunc(s.sorted, id, func(g *group, id ring.PartitionID) int { return int(g.id) - int(id) })
	s.sorted = slices.Insert(s.sorted, at, g)
	if v := rep.Conf().GetVoters(); len(v) == 1 && v[0] == uint64(rid) {
		rep.Campaign() // the only voter need not wait for an election timeout
	}
	g.updateState()
	s.publish()
	g.schedule()
	return g, nil
}

// create creates an empty replica when a leader addresses one on this node. The leader's configuration contains it, and the
// leader will send a snapshot. The ID must be higher than any earlier one of the group here, so a destroyed replica never
// returns. The group is nil if there is none. An error is final.
func (s *replicaSet) create(p ring.PartitionID, m *raftpb.Message) (*group, error) {
	rid := replica.ID(m.GetTo())
	fromLeader := m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat || m.GetType() == raftpb.MsgSnap
	if !fromLeader || rid.Node() != s.cfg.Node || s.deleting(p) {
		return nil, nil
	}
	old, known := s.cfg.Log.HardState(p)
	if known && old.Replica >= uint64(rid) {
		return nil, nil
	}
	if s.disk.sync.deletions { // otherwise old data could return after a crash
		if err := s.syncEngine(); err != nil {
			return nil, err
		}
	}
	s.disk.batch.SetHardState(p, raftlog.HardState{Replica: uint64(rid)})
	if err := s.disk.writeRecord(true); err != nil {
		return nil, fmt.Errorf("create replica of partition %d: %w", p, err)
	}
	g, err := s.openReplica(p, rid)
	if err != nil {
		s.cfg.Logger.Error("creating a replica failed", "partition", p, "err", err)
	}
	return g, nil
}
