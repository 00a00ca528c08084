package command

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
)

// Edit has the arguments of the operations that compute a JSON value: OpAppend, OpPatch, OpGuardedPatch and OpAddField.
type Edit struct {
	// MaxBytes limits the computed value. It travels in the command, because nodes may be configured with different limits.
	// MaxValueBytes applies too.
	MaxBytes uint32
	Field    []byte       // add to a field: a JSON pointer
	Members  []EditMember // append: they follow the members of Value, which is an object then

	// Number is 0 in a request. The vote on an append sets it to the number of the entry, or to NoNumber or NoJournal, and drops the
	// Range. So a YES record names the keys that it locks (J in txn/PROTOCOL.md).
	Number int64

	// Journal is the random ID that an append gives a new journal; since level 18. It is 0 if the sender is still below that level.
	Journal uint64
	// AppendOnly says that the sender of an append may not write its key in any other way. It is encoded only beside a Journal.
	AppendOnly bool
}

// The values of Edit.Number for an append that has taken no number.
const (
	NoNumber  = -1
	NoJournal = -2 // it has failed with OpNoJournal; since level 18
)

func (op *TxnOp) hasJournalID() bool {
	return op.Kind == OpAppend && op.Edit != nil && op.Edit.Journal != 0
}

// EditMember is a member that an append adds to its entry.
type EditMember struct {
	Name  []byte
	Key   []byte // whose value the member gets; empty if it gets Value
	Value []byte // JSON
}

const (
	maxEditMembers = 17 // 16 included keys and a stamp
	entryDigits    = 19
	maxJournalKey  = MaxKeyBytes - len("/") - entryDigits
)

// JournalRange returns the Range of an OpAppend. With the key as its prefix, it contains the counter and all entries of that journal.
func JournalRange(key []byte) *Range {
	return &Range{End: slices.Concat(key, []byte("/:"))} // the colon follows the digits
}

// EntryKey returns the key of a journal's entry.
func EntryKey(journal []byte, number int64) []byte {
	return fmt.Appendf(make([]byte, 0, len(journal)+1+entryDigits), "%s/%0*d", journal, entryDigits, number)
}

// VisitLocks calls visit for each lock that op needs. A range is visited with RangeSpace and its prefix.
func (op *TxnOp) VisitLocks(visit func(space LockSpace, key []byte, exclusive bool)) {
	if op.Range != nil {
		visit(RangeSpace, op.Key, op.Kind.Exclusive())
	}
	if !op.Kind.OnRange() {
		visit(ItemSpace, op.Key, op.Kind.Exclusive())
	}
	if op.Kind != OpAppend {
		return
	}
	if op.Edit.Number > 0 {
		visit(ItemSpace, EntryKey(op.Key, op.Edit.Number), true)
	}
	for _, m := range op.Edit.Members {
		if len(m.Key) > 0 {
			visit(ItemSpace, m.Key, false)
		}
	}
}

// Bytes returns the length of the names, keys and values in e, which may be nil.
func (e *Edit) Bytes() int {
	if e == nil {
		return 0
	}
	n := len(e.Field)
	for _, m := range e.Members {
		n += len(m.Name) + len(m.Key) + len(m.Value)
	}
	return n
}

// journalProblem checks the keys of an append.
func (op *TxnOp) journalProblem() (field, reason string) {
	switch {
	case op.Range == nil || op.Edit == nil:
		return "op", "an append needs the range of its journal"
	case !ring.HasTag(op.Key):
		return "key", "the key of a journal must contain a complete {tag}, as ledger/{7} does, which keeps its entries in one partition"
	case len(op.Key) > maxJournalKey:
		return "key", fmt.Sprintf("the key of a journal is at most %d bytes long, so that the keys of its entries fit", maxJournalKey)
	}
	for _, m := range op.Edit.Members {
		if len(m.Key) > 0 && !(validKey(m.Key) && ring.SameTag(m.Key, op.Key)) {
			return "include", fmt.Sprintf("key %.64q must have the {tag} of the journal %.64q, so that one partition has both", m.Key, op.Key)
		}
	}
	return "", ""
}

func appendEdit(dst []byte, e *Edit) []byte {
	dst = codec.AppendUvarints(dst, uint64(e.MaxBytes), zigzag(e.Number))
	dst = codec.AppendBytes(dst, e.Field)
	dst = binary.AppendUvarint(dst, uint64(len(e.Members)))
	for _, m := range e.Members {
		dst = codec.AppendBytes(dst, m.Name)
		dst = codec.AppendBytes(dst, m.Key)
		dst = codec.AppendBytes(dst, m.Value)
	}
	return dst
}

func (d *Decoder) edit() *Edit {
	e := &Edit{MaxBytes: d.Uint32(), Number: unzigzag(d.Uvarint()), Field: d.optionalBytes()}
	for range d.UpTo(maxEditMembers) {
		e.Members = append(e.Members, EditMember{Name: d.optionalBytes(), Key: d.optionalBytes(), Value: d.optionalBytes()})
	}
	return e
}

// optionalBytes is Bytes, but returns nil for none.
func (d *Decoder) optionalBytes() []byte {
	if b := d.Bytes(); len(b) > 0 {
		return b
	}
	return nil
}
