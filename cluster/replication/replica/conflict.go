package replica

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sort"

	"go.etcd.io/raft/v3/raftpb"
)

// A member whose disk was replaced by an old copy can form a majority with a member that was behind, and commit other entries than a
// third member has committed. raft does not notice that: a follower acknowledges everything up to its commit index without a look.
//
// So members name a committed entry to each other: a leader in every heartbeat, a follower in its responses until its log has matched
// the leader's. The name is the message's only entry, with a checksum as its data. raft ignores it there.
//
// Only committed entries are compared with each other. In a correct group they all belong to one log, whoever has sent them and however
// late they arrive. So there is no false alarm.

// position names a committed entry.
type position struct {
	index, term uint64
	sum         uint32 // of the start of its data; 0 if that is not known
}

// sumBytes of a command include its kind, the leader's clock and the start of its key.
const sumBytes = 256

// positionOf names an entry. Its checksum tells apart two leaders of one term, which a lost vote makes possible.
func positionOf(e *raftpb.Entry) position {
	data := e.GetData()
	return position{e.GetIndex(), e.GetTerm(), crc32.ChecksumIEEE(data[:min(len(data), sumBytes)]) | 1}
}

// conflicts reports whether no log can have both entries.
func (p position) conflicts(q position) bool {
	switch {
	case p.index < q.index:
		return p.term > q.term
	case p.index > q.index:
		return p.term < q.term
	}
	return p.term != q.term || p.sum != 0 && q.sum != 0 && p.sum != q.sum
}

func (p position) addTo(m *raftpb.Message) {
	m.Entries = []*raftpb.Entry{{Index: new(p.index), Term: new(p.term), Data: binary.LittleEndian.AppendUint32(nil, p.sum)}}
}

// positionIn returns the committed entry that a message names. It returns the zero position, which conflicts with none, if there is none.
func positionIn(m *raftpb.Message) position {
	switch entries := m.GetEntries(); {
	case m.GetType() == raftpb.MsgSnap:
		md := m.GetSnapshot().GetMetadata()
		return position{index: md.GetIndex(), term: md.GetTerm()}
	case m.GetType() == raftpb.MsgApp:
		if m.GetIndex() <= m.GetCommit() {
			return position{index: m.GetIndex(), term: m.GetLogTerm()}
		}
	case len(entries) == 1 && len(entries[0].GetData()) == 4:
		return position{entries[0].GetIndex(), entries[0].GetTerm(), binary.LittleEndian.Uint32(entries[0].GetData())}
	}
	return position{}
}

// committedLog is what a replica knows of its committed entries, all of which are in the stable log or were.
type committedLog struct {
	last position
	// starts has the first known entry of each of the latest terms. So the terms of compacted entries are known too.
	starts []position
}

const maxStarts = 64

// add notes the next committed entry. It may skip entries of the same term as the one before them.
func (c *committedLog) add(p position) {
	if len(c.starts) == 0 || p.term != c.last.term {
		c.starts = append(c.starts[max(0, len(c.starts)+1-maxStarts):], p)
	}
	c.last = p
}

// loadCommitted reads the terms of the log up to raft's commit index, which may be beyond the state machine's.
func (r *Replica) loadCommitted() error {
	commit := r.raw.BasicStatus().GetCommit()
	for i := r.view.log.FirstIndex(r.group) - 1; i <= commit; {
		term, err := r.view.Term(i)
		if err != nil {
			return fmt.Errorf("partition %d: term of entry %d: %w", r.group, i, err)
		}
		r.committed.add(position{index: i, term: term})
		i += uint64(sort.Search(int(commit+1-i), func(n int) bool {
			next, _ := r.view.Term(i + uint64(n))
			return next != term
		}))
	}
	r.committed.last = r.withSum(position{index: commit, term: r.committed.last.term})
	return nil
}

// noteCommitted notes the applied entries of a Ready.
func (r *Replica) noteCommitted(entries []*raftpb.Entry) {
	for i, e := range entries {
		if e.GetIndex() > r.committed.last.index && (i == len(entries)-1 || e.GetTerm() != r.committed.last.term) {
			r.committed.add(positionOf(e))
		}
	}
}

// withSum adds the checksum to p if its entry can be read.
func (r *Replica) withSum(p position) position {
	if p.index >= r.view.log.FirstIndex(r.group) {
		if entries, err := r.view.Entries(p.index, p.index+1, 0); err == nil {
			p.sum = positionOf(entries[0]).sum
		}
	}
	return p
}

// conflictWith returns the committed entry of this replica that is nearest to theirs, and reports whether they conflict.
func (r *Replica) conflictWith(theirs position) (ours position, conflict bool) {
	ours = r.committed.last
	if theirs.index < ours.index {
		starts := r.committed.starts
		term, err := r.view.Term(theirs.index)
		switch n := sort.Search(len(starts), func(i int) bool { return starts[i].index > theirs.index }); {
		case err == nil:
			if ours = (position{index: theirs.index, term: term}); theirs.sum != 0 {
				ours = r.withSum(ours)
			}
		case n > 0:
			ours = position{index: theirs.index, term: starts[n-1].term}
		default:
			ours = starts[0]
		}
	}
	return ours, ours.conflicts(theirs)
}

// leadership is a leader in one term.
type leadership struct {
	leader ID
	term   uint64
}

// MatchedLeader returns the leader as of the last Ready, if its log is known to continue the committed entries of this follower.
// Otherwise it returns 0. Then the leader's commit index says nothing about this replica's state.
func (r *Replica) MatchedLeader() ID {
	if r.matched != (leadership{r.lead, r.term}) {
		return 0
	}
	return r.lead
}

// stepFromLeader passes a leader's message to raft, unless it shows a conflict. That stops only a replica without another leader:
// the sender may have been paused while it led, and must not stop the majority when it continues.
func (r *Replica) stepFromLeader(m *raftpb.Message) error {
	from, theirs := leadership{ID(m.GetFrom()), m.GetTerm()}, positionIn(m)
	if from == r.matched {
		theirs.sum = 0 // saves reading an entry
	}
	if ours, conflict := r.conflictWith(theirs); conflict && theirs.index > 0 {
		if lead := r.MatchedLeader(); r.Leading() || lead != 0 && lead != from.leader {
			return nil // at most one of the two leaders has a majority; the other steps down, and then its side stops
		}
		return &ConflictError{Partition: r.group, Leader: from.leader, ours: ours, theirs: theirs}
	}
	if m.GetType() == raftpb.MsgHeartbeat {
		if err := r.rolledBack(m); err != nil {
			return err
		}
	}
	if from == r.matched {
		_ = r.raw.Step(m)
		r.beginRest(from.term)
		return nil
	}
	r.endRest()
	// raft raises the commit index only after it has compared the logs. A heartbeat has one only after the leader has accepted a response.
	before := r.raw.BasicStatus().GetCommit()
	_ = r.raw.Step(m)
	if s := r.raw.BasicStatus(); s.GetTerm() == from.term && (s.GetCommit() > before || m.GetType() == raftpb.MsgHeartbeat && m.GetCommit() > 0) {
		r.matched = from
	}
	return nil
}

// acceptsResponse reports whether raft may see a follower's response. Without responses a leader neither counts a follower nor sends it
// a snapshot. If the conflict is proven, the next heartbeat takes the proof to the follower.
func (r *Replica) acceptsResponse(m *raftpb.Message) bool {
	theirs := positionIn(m)
	if theirs.index == 0 || !r.Leading() {
		return true
	}
	if ours, conflict := r.conflictWith(theirs); conflict {
		r.proofs[ID(m.GetFrom())] = ours
		return false
	}
	if m.GetTerm() != r.term || theirs.index <= r.committed.last.index {
		return true
	}
	// A leader has all entries that were committed before its term, also if it does not know yet that they are.
	term, err := r.view.Term(theirs.index)
	return err == nil && term == theirs.term && (term < r.term || theirs.index <= r.SentCommit())
}

// namePositions adds a committed entry to the heartbeats among msgs, and to the responses to a leader that has not matched.
func (r *Replica) namePositions(msgs []*raftpb.Message) {
	for _, m := range msgs {
		to := ID(m.GetTo())
		switch m.GetType() {
		case raftpb.MsgHeartbeat:
			p, proven := r.proofs[to]
			if !proven {
				p = r.committed.last
			}
			delete(r.proofs, to)
			p.addTo(m)
		case raftpb.MsgHeartbeatResp, raftpb.MsgAppResp:
			if r.matched != (leadership{to, m.GetTerm()}) {
				r.committed.last.addTo(m)
			}
		}
	}
}
