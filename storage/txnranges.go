package storage

import (
	"encoding/binary"
	"slices"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// narrow replaces the locks and the body of an evaluated Prepare by those of the ranges that it has read (T3). So a restart, a
// snapshot and a backup derive the same locks and results from the record. If a range was scanned, the commit evaluates the
// record again as well, because the keys that were found could exceed the memory for kept evaluations. An append scans nothing.
func (b *prepareBuf) narrow() {
	b.collectLocks()
	b.narrowed = command.AppendPrepare(make([]byte, 0, len(b.entry)), b.prepare)
	b.keep = b.keep && b.lastRead == nil
}

// narrowingCost is an upper bound of what narrow adds to the body: an end for each range, and a number for each append.
const narrowingCost = command.MaxTxnRanges*(command.MaxBoundBytes+2) + command.MaxTxnAppends*binary.MaxVarintLen64

// crowdedOut reports whether an attempt with ranges or overdue keys, which adds cost to the batch, does not fit beside the expiries of
// those keys and the ones that its earlier attempt has deferred. It gets NO(conflict) then. That ends the deferrals, so the next attempt fits.
func (a *txnApplier) crowdedOut(cost int) bool {
	if !a.buf.ranges && a.overdueCost == 0 {
		return false
	}
	expiries := a.p.deferredCost(a.rec) + a.overdueCost
	return expiries > 0 && cost+expiries > engine.MaxApplyBytes
}

// deferredInRanges returns the deferred keys in the ranges that r holds, in any order.
func (p *Partition) deferredInRanges(r *txnRecord) (keys []string) {
	spans := p.locks.RangesOf(r.id)
	if len(spans) == 0 {
		return nil
	}
	for name := range p.deferred {
		if key := []byte(name); slices.ContainsFunc(spans, func(s command.Span) bool { return s.Contains(key) }) {
			keys = append(keys, name)
		}
	}
	return keys
}

// VerifyRanges reads what an encoded prepare or single with ranges would read if it were applied now, and changes nothing. It
// returns ErrCorrupt if that is damaged. r must show the last applied entry.
func (p *Partition) VerifyRanges(r engine.Reader, data []byte) error {
	c, err := command.Decode(data)
	if err != nil || !c.Valid() || c.Txn == nil || c.Txn.Prepare == nil {
		return nil //nolint:nilerr // applying it reads nothing
	}
	ev := evaluation{read: &partitionSource{r, p}, prepare: c.Txn.Prepare}
	return ev.evalBoth()
}
