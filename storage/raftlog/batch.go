package raftlog

import "slices"

// Batch collects operations that Write writes as one record. They take effect in the order in which they were added. The zero
// value is ready to use. A Batch copies all data that it is given.
type Batch struct {
	buf         []byte // space for the record's header, then the encoded operations
	ops         []op
	checkpoints []checkpoint
}

// Append appends entries to g, and first drops the entries of g from the same index on. The indexes must be consecutive, and
// the first one above the compacted index and at most the last index plus one. Terms must not decrease.
func (b *Batch) Append(g GroupID, entries []Entry) {
	b.reserveHeader()
	size := align // for the end of the record
	for i := range entries {
		size += entryHeaderBytes + len(entries[i].Data)
	}
	b.buf = slices.Grow(b.buf, size)
	for i := range entries {
		e := &entries[i]
		b.addOp(op{kind: kindEntry, group: g, size: uint32(len(e.Data)), index: e.Index, term: e.Term})
		b.buf = appendEntryOp(b.buf, kindEntry, g, e)
	}
}

// SetHardState replaces g's HardState. Write refuses a state that contradicts the current one: a lower Replica, a removed
// Replica that is no longer removed, a lower Term of the same Replica, or another Vote in the same Term.
func (b *Batch) SetHardState(g GroupID, s HardState) {
	b.addOp(op{kind: kindHardState, group: g, checkpoint: int32(len(b.checkpoints))})
	b.checkpoints = append(b.checkpoints, checkpoint{state: s, hasState: true})
	b.buf = appendHardStateOp(b.buf, kindHardState, g, s, true)
}

// Reset drops all entries of g. The log of g continues after the given index and term, those of a snapshot.
func (b *Batch) Reset(g GroupID, index, term uint64) {
	b.addOp(op{kind: kindReset, group: g, index: index, term: term})
	b.buf = appendPositionOp(b.buf, kindReset, g, index, term)
}

// Compact drops the entries of g up to index, which must be at most the last index. Term(index) is still known afterwards.
// Compacting to an index that is already compacted changes nothing.
func (b *Batch) Compact(g GroupID, index uint64) {
	b.addOp(op{kind: kindCompact, group: g, index: index})
	b.buf = appendPositionOp(b.buf, kindCompact, g, index, 0) // Write fills in the term
}

// Remove drops all entries of g and its compacted index. The HardState stays.
func (b *Batch) Remove(g GroupID) {
	b.addOp(op{kind: kindRemove, group: g})
	b.buf = appendShortOp(b.buf, kindRemove, g, 0)
}

// Empty reports whether nothing was added since Clear.
func (b *Batch) Empty() bool { return len(b.ops) == 0 }

// Size returns the length of the record so far, in bytes.
func (b *Batch) Size() int { return len(b.buf) }

// keepBytes is the largest buffer that Clear keeps for reuse.
const keepBytes = 4 << 20

// Clear empties the batch.
func (b *Batch) Clear() {
	if cap(b.buf) > keepBytes {
		*b = Batch{}
	}
	b.buf, b.ops, b.checkpoints = b.buf[:0], b.ops[:0], b.checkpoints[:0]
}

func (b *Batch) reserveHeader() {
	if len(b.buf) == 0 {
		b.buf = append(b.buf, make([]byte, recordHeaderBytes)...)
	}
}

// addOp adds an operation, whose encoding the caller appends to buf next.
func (b *Batch) addOp(o op) {
	b.reserveHeader()
	o.off = uint32(len(b.buf))
	b.ops = append(b.ops, o)
}

// Only the Log itself uses the following operations.

func (b *Batch) trim(number uint32) {
	b.addOp(op{kind: kindTrim, index: uint64(number)})
	b.buf = appendShortOp(b.buf, kindTrim, 0, number)
}

func (b *Batch) checkpoint(g GroupID, c checkpoint) {
	b.addOp(op{kind: kindCheckpoint, group: g, checkpoint: int32(len(b.checkpoints))})
	b.checkpoints = append(b.checkpoints, c)
	b.buf = appendCheckpointOp(b.buf, g, c)
}

func (b *Batch) move(g GroupID, e *Entry) {
	b.addOp(op{kind: kindMoved, group: g, size: uint32(len(e.Data)), index: e.Index, term: e.Term})
	b.buf = appendEntryOp(b.buf, kindMoved, g, e)
}
