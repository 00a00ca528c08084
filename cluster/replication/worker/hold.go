package worker

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// hold delays the proposals of all partitions, so that the views of several nodes show one moment of the cluster: package backup
// has the protocol. The metadata group and changes of members go on.
type hold struct {
	id        uint64 // 0: no hold
	ended     uint64 // the last hold that has ended
	until     time.Duration
	proposals []heldProposal // in the order of arrival
}

// heldProposal is a command to be proposed when a hold or a freeze ends. op is nil for maintenance.
type heldProposal struct {
	l    *leader
	data []byte
	op   *Op
}

// Led is a partition that this node leads.
type Led struct {
	Partition ring.PartitionID
	Term      uint64
	Clock     command.Millis // the partition clock now
	// Decided is the applied index if no transaction is in doubt as of it, otherwise 0. ViewHeld sets it.
	Decided uint64 `json:"-"`
}

// Hold delays the proposals of all partitions, this node's maintenance included, until ViewHeld or Release, for at most limit and
// a tick. Writes wait meanwhile. It returns the partitions that this node leads, and false if another hold is in force or this one
// has ended: a request that arrives twice must not make it look unbroken.
func (w *Worker) Hold(id uint64, limit time.Duration) (led []Led, ok bool) {
	h := &w.leaders.hold
	h.endIfLate(w.now)
	if h.id != 0 && h.id != id || h.ended == id {
		return nil, false
	}
	h.id, h.until = id, w.now+limit
	for _, g := range w.replicas.sorted {
		if g.id != ring.MetaPartition && g.lead != nil {
			led = append(led, Led{Partition: g.id, Term: g.rep.Term(), Clock: g.clockNow()})
		}
	}
	return led, true
}

// ViewHeld opens a view and ends the hold. The view has nothing that was proposed after Hold, if this node still leads the
// partitions in the same terms. It sets their clocks. It returns nil if the hold has ended before or a leadership has.
func (w *Worker) ViewHeld(id uint64, led []Led) engine.View {
	w.leaders.hold.endIfLate(w.now)
	if w.leaders.hold.id != id {
		return nil
	}
	defer w.Release(id)
	if !w.StillLeads(led) {
		return nil
	}
	for i := range led {
		l := &led[i]
		g := w.replicas.groups[l.Partition]
		if l.Clock = g.clockNow(); len(g.part.InDoubt()) == 0 {
			l.Decided = g.part.Meta().Applied
		}
	}
	return w.cfg.Engine.View()
}

// Release ends a hold and proposes what has waited.
func (w *Worker) Release(id uint64) {
	if id != 0 && w.leaders.hold.id == id {
		w.leaders.hold.release()
	}
}

func (h *hold) release() {
	waiting := h.proposals
	*h = hold{ended: h.id}
	for _, p := range waiting {
		p.propose()
	}
}

// propose proposes the command, unless a hold or a freeze delays it again.
func (p heldProposal) propose() {
	if p.op != nil {
		p.l.propose(p.op)
	} else if !p.l.proposeOrDelay(p.data) {
		p.l.proposed = maintenanceProposals{} // it may be among them
	}
}

// endIfLate ends a hold whose time is over.
func (h *hold) endIfLate(now time.Duration) {
	if h.id != 0 && now >= h.until {
		h.release()
	}
}

// delayHeld reports whether a proposal must wait for the end of a hold. It keeps the proposal.
func (l *leader) delayHeld(data []byte, op *Op) bool {
	if l.shared.hold.id == 0 || l.g.id == ring.MetaPartition {
		return false
	}
	if op != nil {
		op.Waited = true
	}
	l.shared.hold.proposals = append(l.shared.hold.proposals, heldProposal{l, data, op})
	return true
}

// dropHeld fails the held proposals of a leader that closes. They had no effect.
func (l *leader) dropHeld() {
	l.shared.hold.proposals = slices.DeleteFunc(l.shared.hold.proposals, func(p heldProposal) bool {
		if p.l == l && p.op != nil {
			l.g.finish(p.op, replica.ErrDropped)
		}
		return p.l == l
	})
}
