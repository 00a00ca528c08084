package command

import (
	"github.com/ringkv/ringkv/ring"
)

// LockSpace is a name space of locks. Locks in different spaces do not conflict.
type LockSpace uint8

// The spaces.
const (
	ItemSpace        LockSpace = 0 // keys
	LeaseSpace       LockSpace = 1 // names of leases, for conditions on their fencing tokens
	IdempotencySpace LockSpace = 2 // IdempotencyKey.Hash

	// RangeSpace marks a lock on a range of ItemSpace. Unlike those of other spaces, it conflicts with the locks on its keys.
	RangeSpace LockSpace = 3
)

// Header has the parts of a command that a leader needs before it proposes it.
type Header struct {
	Kind Kind

	// Of commands about transactions.
	ID        TxnID
	Attempt   Attempt
	Primary   ring.PartitionID
	Watermark uint64

	// Of KindPrepare and KindSingle.
	StartTS      Millis
	Ordered      bool
	LastAgent    bool // a single with other participants, which have locks elsewhere
	RejectReason Reason
}

// Inspect reads the header of an encoded command and calls visit for each lock that the command needs: on the key of a put or a
// delete, on the names of a prepare or a single, and on the lease of an acquire, a cancel or a release. It may visit a name
// more than once; the lock is exclusive if any visit says so. key aliases b. With a nil visit it reads only the header. It
// allocates nothing except for bounds, ranges and edits. A range is visited with RangeSpace and its prefix; RangeLocksOf has
// its bounds. It returns ErrMalformed if the part that it reads does not decode.
func Inspect(b []byte, visit func(space LockSpace, key []byte, exclusive bool)) (Header, error) {
	d := NewDecoder(b)
	d.commandLevel()
	h := Header{Kind: Kind(d.Byte())}
	d.Uint64()
	switch {
	case h.Kind == KindPut || h.Kind == KindDelete:
		d.Byte()
		if key := d.Bytes(); visit != nil && d.Err == nil {
			visit(ItemSpace, key, true)
		}
	case h.Kind == KindExpire || h.Kind == KindPurge || h.Kind == KindGC || h.Kind == KindExpireLeases,
		h.Kind == KindRestore, h.Kind == KindCheck, h.Kind == KindGiveUp, h.Kind == KindSuspend, h.Kind == KindTimeline:
	case IsLease(h.Kind):
		name := d.Bytes()
		if h.Kind != KindRenewLease { // a renewal changes nothing that a transaction sees
			d.visitName(visit, name)
		}
	case IsTxn(h.Kind):
		d.peekTxn(&h, visit)
	default:
		d.Fail(errKind)
	}
	if d.Err != nil {
		return Header{}, Malformed("command", d.Err)
	}
	return h, nil
}

// PrepareParticipants returns the transaction of an encoded prepare and its participants, in the given memory. ok is false
// for other commands, and for a prepare that is not sent to all participants at once: one of a later attempt, or an ordered
// one.
func PrepareParticipants(b []byte, memory []ring.PartitionID) (id TxnID, all []ring.PartitionID, ok bool) {
	if KindOf(b) != KindPrepare {
		return TxnID{}, memory, false
	}
	d := NewDecoder(b[clockOffset:])
	d.Uint64()
	var t Txn
	d.txnHeader(&t)
	var p Prepare
	d.prepareHead(&p)
	all = d.participants(memory)
	return t.ID, all, d.Err == nil && t.Attempt == 1 && !p.Ordered
}

// VisitOps calls visit for the operations of an encoded prepare or single. Branch 0 is the then branch, 1 the else branch.
func VisitOps(cmd []byte, visit func(branch int, op TxnOp)) (participants, conditions int, err error) {
	d := NewDecoder(PrepareBody(cmd))
	var head Prepare
	flags := d.prepareHead(&head)
	participants = d.Count(1)
	for range participants {
		d.Partition()
	}
	if flags&prepareIdempotencyKey != 0 {
		d.idempotencyKey()
	}
	conditions = d.items()
	for range conditions {
		var c TxnCondition
		d.txnCondition(&c)
	}
	for branch := range 2 {
		if branch == 1 && !head.HasElse {
			break
		}
		for range d.items() {
			var op TxnOp
			d.txnOp(&op)
			visit(branch, op)
		}
	}
	return participants, conditions, d.Err
}

// IsCommit reports whether an encoded command commits a transaction.
func IsCommit(b []byte) bool { return KindOf(b) == KindCommit }

func (d *Decoder) peekTxn(h *Header, visit func(LockSpace, []byte, bool)) {
	var t Txn
	d.txnHeader(&t)
	h.ID, h.Attempt, h.Primary, h.Watermark = t.ID, t.Attempt, t.Primary, t.Watermark
	if h.Kind != KindPrepare && h.Kind != KindSingle {
		return
	}
	var p Prepare
	flags := d.prepareHead(&p)
	h.StartTS, h.Ordered, h.RejectReason = p.StartTS, p.Ordered, p.RejectReason
	h.LastAgent = p.Others != 0
	if visit == nil || d.Err != nil {
		return
	}
	for range d.Count(1) {
		d.Partition()
	}
	if flags&prepareIdempotencyKey != 0 {
		d.peekIdempotencyKey(visit)
	}
	for range d.items() {
		var c TxnCondition
		d.txnCondition(&c)
		d.visit(visit, c.LockSpace(), c.Key, false)
	}
	d.peekOps(visit)
	if p.HasElse {
		d.peekOps(visit)
	}
}

func (d *Decoder) peekIdempotencyKey(visit func(LockSpace, []byte, bool)) {
	var t IdempotencyKey
	if b := d.Next(len(t.Hash) + len(t.BodyHash)); b != nil {
		visit(IdempotencySpace, b[:len(t.Hash)], true)
	}
}

func (d *Decoder) peekOps(visit func(LockSpace, []byte, bool)) {
	for range d.items() {
		var op TxnOp
		d.txnOp(&op)
		if d.Err == nil {
			op.VisitLocks(visit)
		}
	}
}

func (d *Decoder) visitName(visit func(LockSpace, []byte, bool), name []byte) {
	if visit != nil {
		d.visit(visit, LeaseSpace, name, true)
	}
}

func (d *Decoder) visit(visit func(LockSpace, []byte, bool), space LockSpace, key []byte, exclusive bool) {
	if d.Err == nil {
		visit(space, key, exclusive)
	}
}

// LockSpace returns the space of the lock that the condition needs.
func (c *TxnCondition) LockSpace() LockSpace { return c.Test.Traits().Space }

// SetRejectReason changes an encoded prepare or single in place, so that it votes NO for reason r when it is applied. A leader
// does that instead of dropping the command, because a refusal must be a vote (R3). It ignores other commands.
func SetRejectReason(b []byte, r Reason) {
	if k := KindOf(b); len(b) > rejectReasonOffset && (k == KindPrepare || k == KindSingle) {
		b[rejectReasonOffset] = byte(r)
	}
}

// HasRanges reports whether an encoded command has ranges.
func HasRanges(data []byte) (found bool) {
	_, _ = Inspect(data, func(space LockSpace, _ []byte, _ bool) { found = found || space == RangeSpace })
	return found
}
