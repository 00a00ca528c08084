package replica

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Tag identifies a proposal to its owner. The replica does not interpret it.
type Tag any

// proposal is an own proposal in the log that is not applied yet.
type proposal struct {
	term uint64
	tag  Tag
}

// Propose proposes an entry. raft gets all proposals since the last Ready together, and sends them in one message to each
// member. The tag comes back exactly once: from Applied, Installed or Close, or in Ready.Dropped or Ready.Lost. After an error
// the entry was not proposed, and the tag does not come back. The replica keeps data, which must not be empty.
func (r *Replica) Propose(data []byte, tag Tag) error {
	if !r.Leading() {
		return &NotLeaderError{Partition: r.group, Leader: r.lead}
	}
	r.queue = append(r.queue, &raftpb.Entry{Data: data})
	r.tags = append(r.tags, tag)
	return nil
}

// HasPending reports whether the tag of a pending proposal matches.
func (r *Replica) HasPending(match func(Tag) bool) bool {
	if slices.ContainsFunc(r.tags, match) || slices.ContainsFunc(r.proposed, match) {
		return true
	}
	for _, w := range r.unapplied {
		if match(w.tag) {
			return true
		}
	}
	return false
}

// Barrier returns a function that reports whether all proposals of this term before the call are applied or dropped. It writes no entry.
// The function is valid until the term ends.
func (r *Replica) Barrier() (passed func() bool) {
	if r.barrier == nil {
		r.barrier = new(uint64(math.MaxUint64))
	}
	index := r.barrier
	if len(r.queue) == 0 {
		r.placeBarrier()
	}
	return func() bool { return r.applied >= *index }
}

// placeBarrier sets the index of a waiting barrier. All proposals must have theirs.
func (r *Replica) placeBarrier() {
	if r.barrier == nil {
		return
	}
	var last uint64
	for index, p := range r.unapplied {
		if p.term == r.term {
			last = max(last, index)
		}
	}
	*r.barrier, r.barrier = last, nil
}

// propose passes the queued proposals to raft. raft refuses all of them if too many entries are uncommitted, or during a
// leadership transfer.
func (r *Replica) propose() {
	if len(r.queue) == 0 {
		return
	}
	m := &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(uint64(r.id)), Entries: r.queue}
	if r.awaitingCampaign > 0 || r.raw.Step(m) != nil {
		r.refused = append(r.refused, r.tags...)
	} else {
		r.proposed = append(r.proposed, r.tags...)
	}
	clear(r.tags)
	r.queue, r.tags = nil, r.tags[:0] // raft keeps the slice of entries
}

// trackProposals assigns log indexes to the latest proposals. This replica led when it proposed them, and no one else creates
// entries in its term. So the entries of the term with data are the proposals, in order.
func (r *Replica) trackProposals(ents []*raftpb.Entry, rd *Ready) {
	if len(r.proposed) == 0 {
		return
	}
	i := 0
	for _, e := range ents {
		if e.GetTerm() != r.term || e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
			continue
		}
		if old, ok := r.unapplied[e.GetIndex()]; ok {
			rd.Lost = append(rd.Lost, old.tag)
		}
		r.unapplied[e.GetIndex()] = proposal{term: e.GetTerm(), tag: r.proposed[i]}
		i++
	}
	if i != len(r.proposed) {
		panic(fmt.Sprintf("partition %d: raft took %d proposals and shows %d entries", r.group, len(r.proposed), i))
	}
	clear(r.proposed)
	r.proposed = r.proposed[:0]
}

// Applied reports that the state machine has applied an entry. It returns the tag of the proposal with this index, if any. ours
// is false if another leader's entry has taken the index, so that the proposal will never take effect.
func (r *Replica) Applied(index, term uint64) (tag Tag, ours bool) {
	r.applied, r.appliedTerm = index, term
	if len(r.unapplied) == 0 {
		return nil, false
	}
	w, ok := r.unapplied[index]
	if !ok {
		return nil, false
	}
	delete(r.unapplied, index)
	return w.tag, w.term == term
}

// Close returns the tags of all pending proposals: lost ones may still take effect, dropped ones never will.
func (r *Replica) Close() (lost, dropped []Tag) {
	lost = append(lost, r.proposed...)
	for _, i := range slices.Sorted(maps.Keys(r.unapplied)) {
		lost = append(lost, r.unapplied[i].tag)
	}
	dropped = append(dropped, r.refused...)
	dropped = append(dropped, r.tags...)
	r.queue, r.tags, r.refused, r.proposed = nil, nil, nil, nil
	clear(r.unapplied)
	return lost, dropped
}
