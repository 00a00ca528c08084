package raftlog

import (
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/internal/codec"
)

// opKind is the kind of an operation. These numbers are on disk and must never change.
type opKind uint8

const (
	kindEnd         opKind = 0 // padding: no more operations
	kindEntry       opKind = 1 // append an entry, and drop the old ones from its index on
	kindMoved       opKind = 2 // the entry is now stored here
	kindHardState   opKind = 3 // the group's HardState
	kindReset       opKind = 4 // drop all entries; the log continues after (index, term)
	kindCompact     opKind = 5 // drop the entries up to (index, term)
	kindRemove      opKind = 6 // drop all entries and the compacted index; the HardState stays
	kindTrim        opKind = 7 // segments below the number in index are no longer needed
	kindCheckpoint  opKind = 8 // the group, without the locations of its entries
	kindNextSegment opKind = 9 // the log continues in the segment with the number in index, which is durable
)

var errMalformedOp = errors.New("malformed operation")

// op is a decoded operation.
type op struct {
	kind       opKind
	group      GroupID
	size       uint32 // length of an entry's data
	off        uint32 // offset of the operation in the record
	index      uint64
	term       uint64
	checkpoint int32 // position in the batch's or decoder's list of checkpoints, for kindHardState and kindCheckpoint
}

// checkpoint is a group without the locations of its entries. A kindHardState operation uses only state and hasState.
type checkpoint struct {
	state          HardState
	hasState       bool
	compactedIndex uint64
	compactedTerm  uint64
	last           uint64
}

// Lengths of encoded operations in bytes. An entry has entryHeaderBytes and its data.
const (
	positionOpBytes   = 24
	hardStateOpBytes  = 40
	shortOpBytes      = 8
	checkpointOpBytes = 64
)

const (
	flagRemoved  = 1
	flagHasState = 2
)

// appendOpHead appends the shortOpBytes with which every operation begins.
func appendOpHead(b []byte, k opKind, flags byte, g GroupID, number uint32) []byte {
	return le.AppendUint32(le.AppendUint16(append(b, byte(k), flags), uint16(g)), number)
}

func appendEntryOp(b []byte, k opKind, g GroupID, e *Entry) []byte {
	start := len(b)
	b = appendOpHead(b, k, e.Type, g, uint32(len(e.Data)))
	b = le.AppendUint64(b, e.Index)
	b = le.AppendUint64(b, e.Term)
	sum := codec.UpdateChecksum(codec.Checksum(b[start:]), e.Data)
	b = le.AppendUint32(b, sum)
	return append(b, e.Data...)
}

func appendPositionOp(b []byte, k opKind, g GroupID, index, term uint64) []byte {
	b = appendOpHead(b, k, 0, g, 0)
	b = le.AppendUint64(b, index)
	return le.AppendUint64(b, term)
}

func appendShortOp(b []byte, k opKind, g GroupID, number uint32) []byte {
	return appendOpHead(b, k, 0, g, number)
}

func appendHardStateOp(b []byte, k opKind, g GroupID, s HardState, has bool) []byte {
	flags := codec.BoolByte(s.Removed)*flagRemoved | codec.BoolByte(has)*flagHasState
	b = appendOpHead(b, k, flags, g, 0)
	b = le.AppendUint64(b, s.Replica)
	b = le.AppendUint64(b, s.Term)
	b = le.AppendUint64(b, s.Vote)
	return le.AppendUint64(b, s.Commit)
}

func appendCheckpointOp(b []byte, g GroupID, c checkpoint) []byte {
	b = appendHardStateOp(b, kindCheckpoint, g, c.state, c.hasState)
	b = le.AppendUint64(b, c.compactedIndex)
	b = le.AppendUint64(b, c.compactedTerm)
	return le.AppendUint64(b, c.last)
}

// decodeOps appends the operations in the body of a record to ops and checkpoints, and copies all data. It returns
// errMalformedOp for anything that the functions above do not write.
func decodeOps(body []byte, ops []op, checkpoints []checkpoint) ([]op, []checkpoint, error) {
	end := len(body) - 1 // the end byte
	for pos := 0; pos < end && opKind(body[pos]) != kindEnd; {
		n, err := opLength(body[pos:end])
		if err != nil {
			return ops, checkpoints, fmt.Errorf("%w at byte %d of the record's body", err, pos)
		}
		encoded := body[pos : pos+n]
		o := op{kind: opKind(encoded[0]), group: GroupID(le.Uint16(encoded[2:])), off: uint32(recordHeaderBytes + pos)}
		switch o.kind {
		case kindEntry, kindMoved:
			o.size = uint32(n - entryHeaderBytes)
			o.index, o.term = le.Uint64(encoded[8:]), le.Uint64(encoded[16:])
		case kindReset, kindCompact:
			o.index, o.term = le.Uint64(encoded[8:]), le.Uint64(encoded[16:])
		case kindTrim, kindNextSegment:
			o.index = uint64(le.Uint32(encoded[4:]))
		case kindHardState, kindCheckpoint:
			o.checkpoint = int32(len(checkpoints))
			checkpoints = append(checkpoints, decodeCheckpoint(encoded))
		}
		ops = append(ops, o)
		pos += n
	}
	return ops, checkpoints, nil
}

// opLength returns the length of the operation at the start of b. It fails if b is shorter.
func opLength(b []byte) (int, error) {
	if len(b) < shortOpBytes {
		return 0, errMalformedOp
	}
	n := 0
	switch opKind(b[0]) {
	case kindEntry, kindMoved:
		n = entryHeaderBytes + int(le.Uint32(b[4:]))
	case kindReset, kindCompact:
		n = positionOpBytes
	case kindHardState:
		n = hardStateOpBytes
	case kindRemove, kindTrim, kindNextSegment:
		n = shortOpBytes
	case kindCheckpoint:
		n = checkpointOpBytes
	default:
		return 0, errMalformedOp
	}
	if n < shortOpBytes || n > len(b) { // the sum may have overflowed
		return 0, errMalformedOp
	}
	return n, nil
}

func decodeCheckpoint(encoded []byte) checkpoint {
	c := checkpoint{hasState: encoded[1]&flagHasState != 0}
	c.state = HardState{
		Removed: encoded[1]&flagRemoved != 0,
		Replica: le.Uint64(encoded[8:]),
		Term:    le.Uint64(encoded[16:]),
		Vote:    le.Uint64(encoded[24:]),
		Commit:  le.Uint64(encoded[32:]),
	}
	if opKind(encoded[0]) == kindCheckpoint {
		c.compactedIndex, c.compactedTerm, c.last = le.Uint64(encoded[40:]), le.Uint64(encoded[48:]), le.Uint64(encoded[56:])
	}
	return c
}

// decodeEntry decodes an entry, whose Data aliases encoded. It returns false if the checksum is wrong or it is not the expected
// entry.
func decodeEntry(encoded []byte, g GroupID, index uint64, at location) (Entry, bool) {
	data := encoded[entryHeaderBytes:]
	sum := codec.UpdateChecksum(codec.Checksum(encoded[:24]), data)
	k := opKind(encoded[0])
	if sum != le.Uint32(encoded[24:]) || (k != kindEntry && k != kindMoved) || le.Uint16(encoded[2:]) != uint16(g) ||
		le.Uint32(encoded[4:]) != at.size || le.Uint64(encoded[8:]) != index || le.Uint64(encoded[16:]) != at.term {
		return Entry{}, false
	}
	e := Entry{Index: index, Term: at.term, Type: encoded[1]}
	if len(data) > 0 {
		e.Data = data[:len(data):len(data)]
	}
	return e, true
}
