package command

import (
	"math"
	"slices"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// Valid reports whether a decoded command is within the limits. Applying another one only raises the applied index.
func (c *Command) Valid() bool {
	if c.Clock > maxClock {
		return false
	}
	switch c.Kind {
	case KindExpire, KindPurge, KindGC, KindExpireLeases, KindCheck, KindGiveUp, KindTimeline:
		return true
	case KindSuspend:
		return c.validSwitchover()
	case KindPut:
		return validKey(c.Key) && len(c.Value) <= MaxValueBytes && len(c.ContentType) <= MaxContentTypeBytes &&
			c.TTL <= MaxTTL && !(c.KeepTTL && c.TTL != 0)
	case KindDelete:
		return validKey(c.Key)
	}
	if IsLease(c.Kind) {
		return c.validLease()
	}
	if c.Kind == KindRestore {
		return c.Restore.valid()
	}
	return c.Txn != nil && c.validTxn()
}

func validKey(key []byte) bool { return len(key) > 0 && len(key) <= MaxKeyBytes }

// validTxn reports whether a command about a transaction is within the limits and consistent.
func (c *Command) validTxn() bool {
	t := c.Txn
	if t.Watermark > MaxSeq || t.ID.Node == 0 || t.ID.Incarnation == 0 || t.ID.Incarnation == math.MaxUint32 {
		return false
	}
	switch c.Kind {
	case KindWatermark:
		return t.ID.Seq == 0 && t.Attempt == 0 && t.Primary == 0
	case KindClose, KindForget:
		return t.ID.Seq == 0 && t.Attempt == 0 && t.Primary == 0 && t.Watermark == 0
	}
	if t.ID.Seq == 0 || t.ID.Seq > MaxSeq || t.Attempt == 0 || t.Attempt == Sealed {
		return false
	}
	if c.Kind == KindSingle && len(t.Response) > 0 && (c.Level < feature.PlacedResponses || !t.Prepare.isWhole()) {
		return false
	}
	switch c.Kind {
	case KindPrepare, KindSingle:
		return t.Prepare.valid(c.Kind, t.Primary)
	case KindDecide:
		return t.Decision.Commits()
	case KindPropose:
		return t.Decision != Undecided
	case KindCommit:
		return t.Decision.Commits() && len(t.Response) <= MaxResponseBytes
	}
	return true // refuse, inquire, abort
}

func (p *Prepare) valid(k Kind, primary ring.PartitionID) bool {
	if len(p.Participants) == 0 || len(p.Participants) > MaxTxnParticipants || p.Participants[0] != primary {
		return false
	}
	for i, id := range p.Participants[1:] {
		if id <= p.Participants[i] {
			return false
		}
	}
	if !p.validProtocol(k) {
		return false
	}
	if q := p.Partitions; q == 0 || q > ring.MaxPartitions || q&(q-1) != 0 {
		return false
	}
	if len(p.If)+len(p.Then)+len(p.Else) > MaxTxnItems || p.bytes() > MaxTxnBytes || p.CheckRanges() != nil {
		return false
	}
	badOp := func(op TxnOp) bool { return !op.valid() }
	badIf := func(c TxnCondition) bool { return !validKey(c.Key) || c.Want >= 1<<53 || len(c.OneOf) > MaxTxnItems }
	return !slices.ContainsFunc(p.If, badIf) && !slices.ContainsFunc(p.Then, badOp) && !slices.ContainsFunc(p.Else, badOp)
}

// validProtocol reports whether the protocol and the number of participants suit a command of kind k. A single is of the only
// participant, or of the last agent of several.
func (p *Prepare) validProtocol(k Kind) bool {
	switch {
	case k == KindPrepare:
		return p.Protocol > OnePhase && p.Others == 0
	case p.Others != 0:
		return p.Protocol == Auto && len(p.Participants) > 1
	}
	return p.Protocol == OnePhase && len(p.Participants) == 1
}

func (op *TxnOp) valid() bool {
	return validKey(op.Key) && len(op.Value) <= MaxValueBytes && len(op.ContentType) <= MaxContentTypeBytes &&
		op.TTL <= MaxTTL && !(op.KeepTTL && op.TTL != 0) && !(op.Punctual && op.TTL == 0)
}

// validLease reports whether a command about a lease is within the limits.
func (c *Command) validLease() bool {
	l := c.Lease
	if !validKey(l.Name) {
		return false
	}
	switch c.Kind {
	case KindAcquireLease:
		return l.Waiter.valid() && l.Owner != "" && len(l.Owner) <= MaxOwnerBytes &&
			l.TTL > 0 && l.TTL <= MaxLeaseTTL && l.Wait <= MaxLeaseWait
	case KindCancelLease:
		return l.Waiter.valid()
	case KindRenewLease:
		return l.TTL <= MaxLeaseTTL
	}
	return true // release: an unknown fencing token gives LeaseLost
}

func (w WaiterID) valid() bool { return w.Node != 0 && w.Incarnation != 0 && w.Number != 0 }
