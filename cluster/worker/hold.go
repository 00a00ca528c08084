package worker

import (
	"time"

	"github.com/ringkv/ringkv/cluster/replica"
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

// heldProposal is a command to be proposed when the hold ends. op is nil for maintenance.
type heldProposal struct {
	g    *group
	data []byte
	op   *Op
}

// Led is a partition that this node leads.
type Led struct {
	Partition ring.PartitionID
	Term      uint64
	Clock     command.Millis // the partition clock now
}

// Hold delays the proposals of all partitions, this node's maintenance included, until ViewHeld or Release, for at most limit and
// a tick. Writes wait meanwhile. It returns the partitions that this node leads, and false if another hold is in force or this one
// has ended: a request that arrives twice must not make it look unbroken.
func (w *Worker) Hold(id uint64, limit time.Duration) (led []Led, ok bool) {
	w.endLateHold()
	if w.hold.id != 0 && w.hold.id != id || w.hold.ended == id {
		return nil, false
	}
	w.hold.id, w.hold.until = id, w.now+limit
	for _, g := range w.sorted {
		if g.id != ring.MetaPartition && g.install == nil && g.rep.Leading() {
			led = append(led, Led{g.id, g.rep.Term(), g.clock.Now(w.now)})
		}
	}
	return led, true
}

// ViewHeld opens a view and ends the hold. The view has nothing that was proposed after Hold, if this node still leads the
// partitions in the same terms. It sets their clocks. It returns nil if the hold has ended before or a leadership has.
func (w *Worker) ViewHeld(id uint64, led []Led) engine.View {
	w.endLateHold()
	if w.hold.id != id {
		return nil
	}
	defer w.Release(id)
	for i := range led {
		l := &led[i]
		g := w.groups[l.Partition]
		if g == nil || g.install != nil || !g.rep.Serving() || g.rep.Term() != l.Term || g.refusal() != nil {
			return nil
		}
		l.Clock = g.clock.Now(w.now)
	}
	return w.engine.View()
}

// Release ends a hold and proposes what has waited.
func (w *Worker) Release(id uint64) {
	if id == 0 || w.hold.id != id {
		return
	}
	waiting := w.hold.proposals
	w.hold = hold{ended: id}
	for _, h := range waiting {
		if h.op != nil {
			w.propose(h.g, h.op)
		} else if !w.proposeData(h.g, h.data) {
			h.g.proposed = maintenanceProposals{} // it may be among them
		}
	}
}

// endLateHold ends a hold whose time is over.
func (w *Worker) endLateHold() {
	if w.hold.id != 0 && w.now >= w.hold.until {
		w.Release(w.hold.id)
	}
}

// delayHeld reports whether a proposal must wait for the end of a hold. It keeps the proposal.
func (w *Worker) delayHeld(g *group, data []byte, op *Op) bool {
	if w.hold.id == 0 || g.id == ring.MetaPartition {
		return false
	}
	w.hold.proposals = append(w.hold.proposals, heldProposal{g, data, op})
	return true
}

// dropHeld fails the held proposals of a group whose leadership has ended. They had no effect.
func (w *Worker) dropHeld(g *group) {
	if len(w.hold.proposals) == 0 {
		return
	}
	waiting := w.hold.proposals
	w.hold.proposals = nil
	for _, h := range waiting {
		switch {
		case h.g != g:
			w.hold.proposals = append(w.hold.proposals, h)
		case h.op != nil:
			w.finish(g, h.op, replica.ErrDropped)
		}
	}
}
