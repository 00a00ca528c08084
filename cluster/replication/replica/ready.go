package replica

import (
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/storage/raftlog"
)

// Ready is the work that a replica has for its owner. The owner must process it in this order:
//
//  1. It may send BeforeSync at once.
//  2. If Snapshot is set, it installs the snapshot in the state machine and resets the log.
//  3. If MustSync is set, it writes Entries and State (if HasState) to the log, with an fsync.
//  4. It sends AfterSync: votes and acknowledgements, which promise what step 3 made durable.
//  5. It applies Committed in order, and calls Applied or ApplyConf for each entry. The applied index is in the same engine
//     batch as the data. See CommittedAreStable for when this step may come earlier.
//  6. It calls Advance.
//
// Messages, proposals and ticks may come in between. Their effects are in the next Ready, which must not be taken before
// Advance. The owner may answer Dropped and Lost at once.
type Ready struct {
	BeforeSync []*raftpb.Message
	AfterSync  []*raftpb.Message

	Entries  []*raftpb.Entry
	State    raftlog.HardState
	HasState bool
	MustSync bool

	Snapshot  *raftpb.Snapshot
	Committed []*raftpb.Entry

	Dropped []Tag // proposals that never take effect
	Lost    []Tag // proposals whose outcome this replica cannot learn

	raw      raft.Ready
	fromRaft bool // raw must be passed to Advance
}

// CommittedAreStable reports whether earlier Readys have made all of Committed durable. The owner may then apply them before step 3.
func (rd *Ready) CommittedAreStable() bool {
	n := len(rd.Committed)
	return n == 0 || len(rd.Entries) == 0 || rd.Committed[n-1].GetIndex() < rd.Entries[0].GetIndex()
}

// HasReady reports whether Ready would return work.
func (r *Replica) HasReady() bool {
	return len(r.queue) > 0 || len(r.refused) > 0 || r.raftReady()
}

// raftReady reports whether raft has work. It remembers the answer until Ready, since the question costs raft several
// allocations.
func (r *Replica) raftReady() bool {
	r.pending = r.pending || r.raw.HasReady()
	return r.pending
}

// Ready returns the work that has accumulated since the last Advance.
func (r *Replica) Ready() Ready {
	r.propose()
	rd := Ready{Dropped: r.refused}
	r.refused = nil
	if len(r.proposed) > 0 || r.raftReady() {
		r.ready(&rd)
	}
	r.placeBarrier()
	return rd
}

// ready adds raft's part to rd.
func (r *Replica) ready(rd *Ready) {
	raw := r.raw.Ready()
	r.explainRefusals(raw.Messages)
	r.namePositions(raw.Messages)
	r.reportCondition(raw.Messages)
	r.pending = false
	rd.raw, rd.fromRaft = raw, true
	rd.Entries, rd.MustSync, rd.Committed = raw.Entries, raw.MustSync, raw.CommittedEntries
	if !raft.IsEmptySnap(raw.Snapshot) {
		// raft accepts only a snapshot beyond its commit index. An older one would undo applied entries.
		if index := raw.Snapshot.GetMetadata().GetIndex(); index <= r.applied {
			panic(fmt.Sprintf("partition %d: broken invariant: snapshot at index %d, but %d is applied", r.group, index, r.applied))
		}
		rd.Snapshot = raw.Snapshot
		rd.MustSync = true
	}
	r.addHardState(raw.HardState, rd)
	rd.BeforeSync, rd.AfterSync = split(raw.Messages)
	r.trackProposals(raw.Entries, rd)
	if raw.SoftState != nil {
		r.updateRole(raw.SoftState)
	}
}

// addHardState adds a new term, vote or commit index to rd. A new commit index alone causes no fsync, but is written with the
// next entry or vote. So a member that has acknowledged an entry still knows after a crash which configuration changes were
// committed before. raft does not campaign while a committed change is not applied. Thus the member never campaigns with an
// outdated configuration, even if its state machine has lost the change.
func (r *Replica) addHardState(hs *raftpb.HardState, rd *Ready) {
	if !raft.IsEmptyHardState(hs) {
		// raft started from the log's state and changes a vote only with the term. Writing less would take back a promise.
		s, old := r.stateOf(hs), r.hard
		if s.Term < r.term || s.Commit < old.Commit || s.Term == old.Term && old.Vote != 0 && s.Vote != old.Vote {
			panic(fmt.Sprintf("partition %d: broken invariant: hard state %+v follows %+v in term %d", r.group, s, old, r.term))
		}
		r.hard, r.unwritten = s, true
		r.term = hs.GetTerm()
	}
	if rd.MustSync && r.unwritten {
		rd.State, rd.HasState, r.unwritten = r.hard, true, false
	}
}

// leavesEarly reports whether a message may be sent before the fsync of its Ready. A leader's messages may: raft counts its own
// copy of an entry only after the fsync (Raft thesis, 10.2.1). Votes and acknowledgements must wait. For all others, sending
// earlier gains nothing.
func leavesEarly(t raftpb.MessageType) bool {
	return t == raftpb.MsgApp || t == raftpb.MsgHeartbeat || t == raftpb.MsgSnap
}

// split separates messages that may be sent before the fsync from the others. It keeps the order within both.
func split(msgs []*raftpb.Message) (early, late []*raftpb.Message) {
	n := 0
	for i, m := range msgs {
		if leavesEarly(m.GetType()) {
			copy(msgs[n+1:i+1], msgs[n:i])
			msgs[n] = m
			n++
		}
	}
	return msgs[:n:n], msgs[n:]
}

// updateRole takes over a new role or leader. Proposals stay pending, since the next leader may commit them.
func (r *Replica) updateRole(s *raft.SoftState) {
	was := r.role
	r.role, r.lead = s.RaftState, ID(s.Lead)
	if r.lead != r.matched.leader {
		r.matched = leadership{} // after a lost vote, the same member may lead the same term with another log
	}
	if was != raft.StateLeader && r.role == raft.StateLeader {
		r.transferDelay, r.ledTicks, r.awaitingCampaign = transferInterval, 0, 0
		clear(r.unindexedMembers) // they were reported in an earlier term, and the builds may have ended since
		r.recent = recentIndex{older: r.lastIndex(), newer: r.lastIndex()}
	}
}

// Stable reports that the entries of rd are in the log.
func (r *Replica) Stable(rd *Ready) {
	r.view.appended(rd.Entries)
	if rd.Snapshot != nil && r.reportsUnindexed() { // the installation has made it so after Ready
		r.reportCondition(rd.AfterSync)
	}
}

// Installed reports that a snapshot is in the state machine and the log. It returns the tags of proposals with indexes up to
// the snapshot's, whose outcome is unknown.
func (r *Replica) Installed(s *raftpb.Snapshot) []Tag {
	r.view.forget()
	r.applied, r.appliedTerm = s.GetMetadata().GetIndex(), s.GetMetadata().GetTerm()
	r.conf = s.GetMetadata().GetConfState()
	r.committed = committedLog{}
	r.committed.add(position{index: r.applied, term: r.appliedTerm})
	var lost []Tag
	for _, i := range slices.Sorted(maps.Keys(r.unapplied)) {
		if i <= r.applied {
			lost = append(lost, r.unapplied[i].tag)
			delete(r.unapplied, i)
		}
	}
	return lost
}

// Advance ends the processing of a Ready.
func (r *Replica) Advance(rd *Ready) {
	if rd.fromRaft {
		r.raw.Advance(rd.raw)
	}
	r.noteCommitted(rd.Committed)
	r.view.trim(r.hard.Commit) // not the applied index, which is far behind during and after a repair
}
