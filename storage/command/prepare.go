package command

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// Keys returns what a read-only p needs to read: the keys of its conditions and gets, and the leases of its conditions. Both
// lists are sorted, have no duplicates and alias p.
func (p *Prepare) Keys() (keys, locks [][]byte) {
	for i := range p.If {
		if p.If[i].LockSpace() == LeaseSpace {
			locks = append(locks, p.If[i].Key)
		} else {
			keys = append(keys, p.If[i].Key)
		}
	}
	for _, ops := range [...][]TxnOp{p.Then, p.Else} {
		for i := range ops {
			keys = append(keys, ops[i].Key)
		}
	}
	return sortedOnce(keys), sortedOnce(locks)
}

func sortedOnce(names [][]byte) [][]byte {
	slices.SortFunc(names, bytes.Compare)
	return slices.CompactFunc(names, bytes.Equal)
}

// Writes reports whether p has an operation other than a get and a list.
func (p *Prepare) Writes() bool {
	for _, ops := range [...][]TxnOp{p.Then, p.Else} {
		for i := range ops {
			if ops[i].Kind.Exclusive() {
				return true
			}
		}
	}
	return false
}

// isWhole reports whether p is all of a transaction with an idempotency key. Its vote then has all that the response needs.
func (p *Prepare) isWhole() bool {
	return p.IdempotencyKey != nil && p.Protocol == OnePhase && len(p.Participants) == 1
}

// Level returns the lowest feature level that understands p.
func (p *Prepare) Level() feature.Level {
	level := max(OpsLevel(p.Then), OpsLevel(p.Else))
	if p.Others != 0 {
		level = max(level, feature.LastAgents)
	}
	if p.ListBytes != 0 {
		level = max(level, feature.Ranges)
	}
	if p.Space != SpaceNew {
		level = max(level, feature.FullDiskWrites)
	}
	if p.Protects {
		level = max(level, feature.ProtectedKeys)
	}
	for i := range p.If {
		level = max(level, p.If[i].Test.Traits().Level)
	}
	if appends, others := p.countRanges(); appends > 0 && appends+others > MaxTxnRanges {
		level = max(level, feature.ManyAppends)
	}
	return level
}

// OpsLevel returns the lowest feature level that understands ops.
func OpsLevel(ops []TxnOp) feature.Level {
	level := feature.Level(0)
	for i := range ops {
		op := &ops[i]
		level = max(level, op.Kind.Traits().Level)
		if len(op.ContentType) > 0 || op.Kind == OpAdd && op.TTL != 0 {
			level = max(level, feature.RicherTxns)
		}
		if op.Punctual {
			level = max(level, feature.PunctualTTLs)
		}
		if op.Managed || op.hasJournalID() {
			level = max(level, feature.ProtectedKeys)
		}
	}
	return level
}

// BelongsTo reports whether all keys and the idempotency key of p are in the partition, according to the ring that the
// coordinator used.
func (p *Prepare) BelongsTo(rg *ring.Ring, id ring.PartitionID) bool {
	if rg == nil {
		return false
	}
	for i := range p.If {
		if rg.Partition(p.If[i].Key) != id {
			return false
		}
	}
	for _, ops := range [...][]TxnOp{p.Then, p.Else} {
		for i := range ops {
			if rg.Partition(ops[i].Key) != id {
				return false
			}
		}
	}
	return p.IdempotencyKey == nil || rg.Partition(p.IdempotencyKey.Hash[:]) == id
}

// bytes returns the length of all keys, values, content types and bounds.
func (p *Prepare) bytes() int {
	n := 0
	for i := range p.If {
		n += len(p.If[i].Key) + len(p.If[i].Value) + len(p.If[i].Field) + 8*len(p.If[i].OneOf) + p.If[i].Range.bytes()
	}
	for i := range p.Then {
		n += len(p.Then[i].Key) + len(p.Then[i].Value) + len(p.Then[i].ContentType) + p.Then[i].Range.bytes() + p.Then[i].Edit.Bytes()
	}
	for i := range p.Else {
		n += len(p.Else[i].Key) + len(p.Else[i].Value) + len(p.Else[i].ContentType) + p.Else[i].Range.bytes() + p.Else[i].Edit.Bytes()
	}
	return n
}
