package worker

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// This file is the worker's part of giving up lost keys. Package cluster/repair/lostkeys has the protocol.

// Standing is how far a replica is with its state and its log.
type Standing struct {
	Condition           replica.Condition
	Installing          bool        // a snapshot replaces the state
	Meta                layout.Meta // of the state; zero if that has none, or is being replaced
	First, Commit, Last uint64      // indexes of the log
	Term                uint64
	Members             []ring.NodeID // voters and learners, in ascending order; nil unless the replica leads
}

// Standing describes this node's replica of p, false if it has none.
func (w *Worker) Standing(p ring.PartitionID) (s Standing, ok bool) {
	g := w.replicas.groups[p]
	if g == nil {
		return Standing{}, false
	}
	s = Standing{
		Condition: g.rep.Condition(), Installing: g.installing(), Term: g.rep.Term(),
		First: w.cfg.Log.FirstIndex(p), Last: w.cfg.Log.LastIndex(p),
	}
	s.Commit = min(g.rep.Status().Commit, s.Last)
	switch {
	case s.Installing:
	case g.halted():
		s.Meta = g.storedMeta()
	default:
		s.Meta = g.part.Meta()
	}
	if cs := g.rep.Conf(); g.rep.Leading() {
		s.Members = nodesOf(slices.Concat(cs.GetVoters(), cs.GetLearners(), cs.GetVotersOutgoing()))
		slices.Sort(s.Members)
		s.Members = slices.Compact(s.Members)
	}
	return s, true
}

// LogEntries returns entries of p from index lo on and before hi: at least one, and at most about maxBytes.
func (w *Worker) LogEntries(p ring.PartitionID, lo, hi, maxBytes uint64) ([]raftlog.Entry, error) {
	return w.cfg.Log.Entries(p, lo, hi, maxBytes)
}

// ProposeGiveUp proposes a KindGiveUp, also at a halted leader. It reports whether this node leads p at a feature level that has it.
func (w *Worker) ProposeGiveUp(p ring.PartitionID) bool {
	g := w.replicas.groups[p]
	if g == nil || g.lead == nil || g.install != nil {
		return false
	}
	// The first entry removes nothing. It makes the replicas store the Meta in their memory, in case their engines have lost it.
	return g.lead.proposeData(command.Append(nil, &command.Command{Kind: command.KindGC})) &&
		g.lead.proposeData(command.Append(nil, &command.Command{Kind: command.KindGiveUp, Level: feature.LostKeys}))
}

// installsOnlyCopy reports whether the replica is restored from a file that perhaps no other node can give again: a rebuilt state, or
// any while no other node leads.
func (g *group) installsOnlyCopy() bool {
	if g.restore == nil {
		return false
	}
	return g.restore.file.OnlyCopy() || g.restore.resumed || g.rep.Leader() == 0 || g.rep.Leading()
}

func isGiveUp(e *raftpb.Entry) bool {
	return e.GetType() == raftpb.EntryNormal && command.KindOf(e.GetData()) == command.KindGiveUp
}

// applyGiveUp gives a KindGiveUp a batch of its own, so that a replica that halts at it keeps all earlier entries. One that gets past it
// drops its changes so far: no change names the keys that are gone, so watchers must list the keys again.
func (w *Worker) applyGiveUp(g *group, e *raftpb.Entry) error {
	if err := w.commitBatch(); err != nil {
		return err
	}
	if err := w.applyNext(g, e); err != nil || g.halted() {
		return err
	}
	g.startChangeLog()
	return w.commitBatch()
}
