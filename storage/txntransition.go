package storage

import (
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// record returns the transaction's record. If it is ABSENT, record creates one, and the caller sets its state.
func (a *txnApplier) record() *txnRecord {
	if a.rec == nil {
		a.rec = a.p.txns.newRecord(a.t.ID, a.t.Primary)
		a.p.txns.addNode(a.t.ID.Node).addIncarnation(a.t.ID.Incarnation).add(a.rec)
	}
	return a.rec
}

// release releases the locks and memory of a YES. It does nothing in other states.
func (a *txnApplier) release() {
	if a.rec == nil || a.rec.state != command.TxnYes {
		return
	}
	r := a.rec
	a.p.noteUnlocked(r)
	a.p.locks.Release(r.inDoubt, r.locks)
	a.p.txns.removeYes(r)
	if r.buf != nil {
		a.p.txns.bufBytes -= r.buf.memory(r.body)
		a.p.prepareBufs.release(r.buf)
	}
	a.p.leases.LocksReleased()
	clear(r.locks)
	r.inDoubt, r.locks, r.buf = nil, r.locks[:0], nil
	r.acceptor, r.version, r.cost, r.order, r.votedAt = acceptor{}, 0, 0, 0, 0
}

// toNo changes the record to NO for an attempt, Sealed for all attempts. Sealing a NO keeps its reason.
func (a *txnApplier) toNo(attempt command.Attempt, why command.Reason) error {
	a.release()
	r := a.record()
	if attempt == command.Sealed && r.state == command.TxnNo {
		why = r.reason
	}
	if a.t.Prepare != nil {
		r.protocol = a.t.Prepare.Protocol
	}
	was := r.chunkCount()
	r.attempt, r.state, r.reason = attempt, command.TxnNo, why
	return a.p.writeRecord(a.b, r, nil, was)
}

// toYes changes the record to YES and takes its locks. The participant is then bound until the decision.
func (a *txnApplier) toYes(cost int) error {
	a.release()
	r, d := a.record(), a.buf
	was := r.chunkCount()
	p := a.p
	p.meta.Revision = max(p.meta.Revision, d.version)
	r.attempt, r.state, r.protocol, r.reason = a.t.Attempt, command.TxnYes, d.prepare.Protocol, command.ReasonNone
	r.version, r.cost, r.order = d.version, uint64(cost), p.meta.Applied
	if setsPunctualTTL(d.prepare) {
		r.votedAt = p.meta.Clock
	}
	r.inDoubt = newInDoubt(r.id, r.attempt, r.primary, d.prepare)
	r.locks = p.locks.Acquire(r.inDoubt, d.locks, r.locks)
	p.txns.addYes(r)
	if weight := d.memory(uint64(len(d.body()))); d.keep && p.txns.bufBytes+weight <= maxBufBytes {
		d.detach()
		p.prepareBufs.retain(d)
		r.buf = d
		p.txns.bufBytes += weight
	}
	return p.writeRecord(a.b, r, d.body(), was)
}

// toCommitted executes decision d, which ev has evaluated, and stores what later commands may ask for. The locks are released
// before.
func (a *txnApplier) toCommitted(ev *evaluation, d command.Decision, votedAt command.Millis, response []byte) error {
	r, p := a.rec, a.p
	if err := p.writeAll(a.b, ev.writes(d), ev.version, votedAt); err != nil {
		return err
	}
	was := r.chunkCount()
	r.attempt, r.state, r.reason, r.decision = a.t.Attempt, command.TxnCommitted, command.ReasonNone, d
	if ev.prepare.IdempotencyKey != nil {
		if err := a.storeIdempotency(ev.prepare, response); err != nil {
			return err
		}
	}
	vote := ev.voteFor(d)
	if p.buf.body = command.AppendVote(p.buf.body[:0], &vote); cap(p.buf.body) > engine.MaxValueBytes {
		defer func() { p.buf.body = nil }()
	}
	return p.writeRecord(a.b, r, p.buf.body, was)
}

// writeAll executes the writes of a branch. Changed keys get the version that the vote reserved. A deletion gets a new version,
// so that absent keys have a fresh one too (R10).
func (p *Partition) writeAll(b engine.Batch, writes []pendingWrite, version command.Version, votedAt command.Millis) error {
	for i := range writes {
		w := &writes[i]
		if !w.changes() {
			continue
		}
		if !w.exists {
			if err := p.remove(b, w.key, &w.old); err != nil {
				return err
			}
			continue
		}
		rec := w.item(version, p.meta.Clock)
		if w.punctual {
			rec.ExpiresAt = p.punctualDeadline(w.key, votedAt, w.ttl)
		}
		if err := p.replace(b, w.key, &w.old, &rec); err != nil {
			return err
		}
	}
	return nil
}

// maxBufBytes limits the memory of evaluated prepares that a partition keeps.
const maxBufBytes = 1 << 20

// mayKeep reports whether a prepare of this length may be kept in memory until its decision.
func (x *txnIndex) mayKeep(bytes int) bool {
	return bytes <= maxInlineBody && x.bufBytes+bytes <= maxBufBytes
}
