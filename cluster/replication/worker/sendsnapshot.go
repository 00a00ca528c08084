package worker

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// sendSnapshot sends the present state. raft may have asked for a slightly older one, which can no longer be read. A damaged
// replica sends none.
func (g *group) sendSnapshot(m *raftpb.Message) {
	to := replica.ID(m.GetTo())
	wouldReject := g.id != ring.MetaPartition && slices.Contains(g.host.placement.lowDisk, to.Node())
	if wouldReject || !g.healthy() {
		g.rep.SnapshotSent(to, false)
		g.schedule()
		return
	}
	// Messages are sent between engine batches, so the view shows exactly what the replica has applied.
	meta := g.part.Meta()
	if meta.Applied != g.rep.AppliedIndex() {
		panic(g.broken("the state machine is at index %d, raft at %d", meta.Applied, g.rep.AppliedIndex()))
	}
	m.Snapshot = &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: new(meta.Applied), Term: new(meta.AppliedTerm), ConfState: g.rep.Conf(),
	}}
	if g.lead != nil { // the same Ready may have deposed it
		g.lead.retained[to] = meta.Applied
		delete(g.lead.copies, to.Node()) // the next copy has a budget of its own
	}
	g.sending[to] = m
	g.host.cfg.Outbox.SendSnapshot(OutgoingSnapshot{Group: g.id, Message: m, View: g.host.cfg.Engine.View()})
}

// SnapshotSent reports the end of a transfer. Only the last one to a member counts. A late acknowledgment can make raft send a second
// snapshot, which cancels the first. Raft would take that failure for the second one's, and send a third, and so on for ever.
func (w *Worker) SnapshotSent(s OutgoingSnapshot, ok bool) {
	g, to := w.replicas.groups[s.Group], replica.ID(s.Message.GetTo())
	if g == nil || g.sending[to] != s.Message {
		return
	}
	delete(g.sending, to)
	if g.install == nil {
		g.rep.SnapshotSent(to, ok)
		g.schedule()
	}
}

// Unreachable reports that messages to a replica were lost.
func (w *Worker) Unreachable(p ring.PartitionID, to replica.ID) {
	if g := w.replicas.groups[p]; g != nil && g.install == nil {
		g.rep.Unreachable(to)
		g.schedule()
	}
}
