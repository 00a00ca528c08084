package worker

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// openGroup opens a replica at the start of the node.
func (w *Worker) openGroup(id ring.PartitionID) error {
	state, _ := w.log.HardState(id)
	if state.Removed {
		return w.resumeDeletion(id)
	}
	if err := w.resumeInstall(id); err != nil {
		return err
	}
	_, err := w.openReplica(id, replica.ID(state.Replica))
	return err
}

// openReplica starts a replica from what the engine has of it. A damaged one starts too, since its votes and entries count.
func (w *Worker) openReplica(id ring.PartitionID, rid replica.ID) (*group, error) {
	part, err := w.openPartition(id)
	if errors.Is(err, engine.ErrCorrupt) {
		w.cfg.reportDamage(id, err)
		return w.openHalted(id, rid)
	}
	if err != nil {
		return nil, err
	}
	condition := replica.Healthy
	if w.hasLoss(id) {
		condition = replica.Damaged
		w.cfg.reportDamage(id, errLost)
	}
	return w.start(id, rid, part, part.Meta(), condition)
}

// logOutdated reports whether the log lacks the last applied entry: it ends earlier, or has an entry of another term there,
// which an installed snapshot has replaced.
func (w *Worker) logOutdated(id ring.PartitionID, m layout.Meta) bool {
	if m.Applied > w.log.LastIndex(id) {
		return true
	}
	term, err := w.log.Term(id, m.Applied)
	return err == nil && term != m.AppliedTerm // replica.New reports an error
}

// followSnapshot resets the log so that it continues after the snapshot in the state machine.
func (w *Worker) followSnapshot(id ring.PartitionID, m layout.Meta) error {
	state, _ := w.log.HardState(id)
	if m.AppliedTerm > state.Term {
		state.Term, state.Vote = m.AppliedTerm, 0
	}
	state.Commit = max(state.Commit, m.Applied)
	w.batch.Clear()
	w.batch.Reset(id, m.Applied, m.AppliedTerm)
	w.batch.SetHardState(id, state)
	if err := w.log.Write(&w.batch, true); err != nil {
		return fmt.Errorf("reset raft log of partition %d: %w", id, err)
	}
	return nil
}

func (w *Worker) openPartition(id ring.PartitionID) (*storage.Partition, error) {
	v := w.engine.View()
	defer v.Close()
	return storage.OpenPartition(v, id)
}

// start starts a replica whose state machine is part, and which has applied what m says.
func (w *Worker) start(id ring.PartitionID, rid replica.ID, part *storage.Partition, m layout.Meta, c replica.Condition) (*group, error) {
	if w.logOutdated(id, m) { // a snapshot was installed, and the log is not reset yet
		if err := w.followSnapshot(id, m); err != nil {
			return nil, err
		}
	}
	rep, err := replica.New(replica.Config{
		Group: id, ID: rid, Log: w.log,
		Applied: m.Applied, AppliedTerm: m.AppliedTerm, Conf: m.Conf,
		ElectionTicks: w.cfg.ElectionTicks, HeartbeatTicks: w.cfg.HeartbeatTicks, InflightBytes: w.cfg.InflightBytes,
		Logger: raftLogger{w.logger, id},
	})
	if err != nil {
		return nil, err
	}
	rep.SetCondition(c)
	g := &group{
		id: id, rep: rep, part: part, host: &w.host, clock: Clock{m.Clock, w.now},
		durable: part.Meta().Applied, // the caller has synced the engine
	}
	w.groups[id] = g
	g.startChangeLog()
	at, _ := slices.BinarySearchFunc(w.sorted, id, func(g *group, id ring.PartitionID) int { return int(g.id) - int(id) })
	w.sorted = slices.Insert(w.sorted, at, g)
	if v := rep.Conf().GetVoters(); len(v) == 1 && v[0] == uint64(rid) {
		rep.Campaign() // the only voter need not wait for an election timeout
	}
	g.updateState()
	w.publish()
	g.schedule()
	return g, nil
}

// create creates an empty replica when a leader addresses one on this node. The leader's configuration contains it, and the
// leader will send a snapshot. The ID must be higher than any earlier one of the group here, so a destroyed replica never
// returns.
func (w *Worker) create(p ring.PartitionID, m *raftpb.Message) *group {
	rid := replica.ID(m.GetTo())
	fromLeader := m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat || m.GetType() == raftpb.MsgSnap
	if !fromLeader || rid.Node() != w.cfg.Node || w.deleting(p) {
		return nil
	}
	old, known := w.log.HardState(p)
	if known && old.Replica >= uint64(rid) {
		return nil
	}
	if w.sync.deletions { // otherwise old data could return after a crash
		if err := w.syncEngine(); err != nil {
			w.err = err
			return nil
		}
	}
	w.batch.Clear()
	w.batch.SetHardState(p, raftlog.HardState{Replica: uint64(rid)})
	if err := w.log.Write(&w.batch, true); err != nil {
		w.logger.Error("creating a replica failed", "partition", p, "err", err) // the next turn fails at the same log
		return nil
	}
	g, err := w.openReplica(p, rid)
	if err != nil {
		w.logger.Error("creating a replica failed", "partition", p, "err", err)
	}
	return g
}
