package worker

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
)

// groupReady is a group's Ready in a pass.
type groupReady struct {
	g  *group
	rd replica.Ready
}

// gather adds the Readys of all scheduled groups to the pass. If a group of a waiting pass has more to do, the wait ends, and
// advance will find it. A group with a snapshot to install leaves the pass until the installation is done.
func (w *Worker) gather() {
	for _, g := range w.scheduled {
		g.scheduled = false
		if g.inPass {
			w.groupCommit.until = w.now
			continue
		}
		if g.install != nil || !g.rep.HasReady() {
			continue
		}
		rd := g.rep.Ready()
		g.finishAll(rd.Dropped, replica.ErrDropped) // now, since an installation or a disk error could delay it
		g.finishAll(rd.Lost, replica.ErrOutcomeUnknown)
		if len(rd.Dropped) > 0 && g.lead != nil {
			g.lead.proposed = maintenanceProposals{} // they may be among the dropped proposals
		}
		g.updateLeader(&w.leaders)
		g.updateState()
		if rd.Snapshot != nil {
			g.beginInstall(rd)
			continue
		}
		g.removeReceived() // raft has ignored the snapshot
		g.inPass = true
		w.pass = append(w.pass, groupReady{g, rd})
	}
	w.scheduled = w.scheduled[:0]
	w.publish()
}

// runPass processes the Readys in the order that replica.Ready demands. BeforeSync is already sent.
func (w *Worker) runPass() error {
	early := appliesEarly(w.pass)
	if early {
		if err := w.apply(); err != nil {
			return err
		}
	}
	if err := w.disk.persist(w.pass); err != nil {
		return err
	}
	for i := range w.pass {
		r := &w.pass[i]
		if r.g.followClocks(r.rd.Entries) {
			w.janitor.noteRequest()
		}
		r.sendAll(r.rd.AfterSync)
	}
	w.cfg.Outbox.Flush()
	if !early {
		if err := w.apply(); err != nil {
			return err
		}
	}
	w.endPass()
	return nil
}

// appliesEarly reports whether the pass applies its committed entries before it persists its new ones. Then clients do not wait for an
// fsync that is not theirs. All committed entries must be durable here already.
func appliesEarly(pass []groupReady) (awaited bool) {
	for i := range pass {
		r := &pass[i]
		if !r.rd.CommittedAreStable() || r.changesMembers() {
			return false
		}
		awaited = awaited || r.g.lead != nil && len(r.rd.Committed) > 0
	}
	return awaited
}

// endPass tells the replicas that their Readys are done.
func (w *Worker) endPass() {
	for i := range w.pass {
		w.pass[i].advance()
	}
	w.publish()
	w.pass = reuse(w.pass)
}

// sendBeforeSync sends what need not wait for the fsync, so that the followers' fsyncs run in parallel with ours.
func sendBeforeSync(out Outbox, readies []groupReady) {
	sent := false
	for i := range readies {
		r := &readies[i]
		sent = sent || len(r.rd.BeforeSync) > 0
		r.sendAll(r.rd.BeforeSync)
	}
	if sent {
		out.Flush()
	}
}

func (r *groupReady) sendAll(msgs []*raftpb.Message) {
	g := r.g
	for _, m := range msgs {
		switch {
		case m.GetType() == raftpb.MsgVoteResp && !m.GetReject() && !g.logHasVote(m):
			panic(g.broken("the vote for %v in term %d is not in the log", replica.ID(m.GetTo()), m.GetTerm()))
		case m.GetType() == raftpb.MsgSnap:
			g.sendSnapshot(m)
		case g.isCommitUpdate(m) && !r.changesMembers() && !g.isWatched(m.GetTo()):
			g.delayUpdate(m)
		default:
			if m.GetType() == raftpb.MsgApp {
				g.delayed.removeUpdate(m.GetTo())
			}
			g.markIfWatched(m)
			g.tellCompaction(m)
			g.send(m)
		}
	}
}

// logHasVote reports whether the log keeps the replica from voting for another candidate in the term of a vote. It does when the
// vote is sent, since votes are in AfterSync, and raft demands a sync for each.
func (g *group) logHasVote(m *raftpb.Message) bool {
	s, _ := g.host.cfg.Log.HardState(g.id)
	return s.Term > m.GetTerm() || s.Term == m.GetTerm() && s.Vote == m.GetTo()
}

// changesMembers reports whether the pass commits a new configuration. Followers must learn that at once: if only the leader
// knows of a new voter and fails, the others may not ask that voter, and find no majority.
func (r *groupReady) changesMembers() bool {
	return slices.ContainsFunc(r.rd.Committed, func(e *raftpb.Entry) bool { return e.GetType() != raftpb.EntryNormal })
}

// send sends a message. If one with entries was dropped, raft is told and pauses until the member answers, so that one drop is
// reported and not each message after it.
func (g *group) send(m *raftpb.Message) {
	to := replica.ID(m.GetTo())
	if sent := g.host.cfg.Outbox.Send(to.Node(), g.id, m); !sent && m.GetType() == raftpb.MsgApp {
		g.rep.Unreachable(to)
	}
}

// advance ends the pass of one group.
func (r *groupReady) advance() {
	g := r.g
	g.inPass = false
	g.rep.Advance(&r.rd)
	g.updateState()
	if g.lead != nil {
		g.lead.recheckQueue()
		g.lead.grantReservations()
	}
	if g.rep.HasReady() {
		g.schedule()
	}
}
