package serial

import (
	"fmt"
	"math"
	"strings"
)

// TxnID identifies a transaction in a history. It is not negative, except for FinalState.
type TxnID int64

// FinalState is the transaction that CheckFinal adds.
const FinalState TxnID = -1

func (id TxnID) String() string {
	if id == FinalState {
		return "the final state"
	}
	return fmt.Sprintf("T%d", int64(id))
}

// Client identifies the client of a transaction. It is only for the report.
type Client int64

// Key identifies a list. Every list is empty at first.
type Key string

// Value is an element of a list. A value is appended to a key at most once in a history.
type Value int64

// Time is in nanoseconds of one monotonic clock, real or virtual, with any origin.
type Time int64

// Never is later than any other Time.
const Never Time = math.MaxInt64

// Outcome is the result of a transaction as its client knows it.
type Outcome uint8

// The outcomes.
const (
	Unknown   Outcome = iota // may take effect at any time after the invocation, or never
	Committed                // took effect between invocation and return
	Aborted                  // never takes effect
)

func (o Outcome) String() string {
	switch o {
	case Unknown:
		return "unknown"
	case Committed:
		return "committed"
	case Aborted:
		return "aborted"
	default:
		return fmt.Sprintf("Outcome(%d)", uint8(o))
	}
}

// OpKind is the kind of an operation.
type OpKind uint8

// The kinds.
const (
	OpAppend OpKind = iota + 1
	OpRead
)

// Op is one operation of a transaction. Append and Read return one.
type Op struct {
	Kind  OpKind
	Key   Key
	Value Value   // of an append
	Seen  []Value // the whole list that a read returned, with the transaction's own appends; ignored unless committed
}

// Append returns an operation that appends v to the list of key.
func Append(key Key, v Value) Op { return Op{Kind: OpAppend, Key: key, Value: v} }

// Read returns an operation that has read the list of key and got these values.
func Read(key Key, seen ...Value) Op { return Op{Kind: OpRead, Key: key, Seen: seen} }

func (op Op) String() string {
	if op.Kind == OpAppend {
		return fmt.Sprintf("append %s %d", op.Key, op.Value)
	}
	return fmt.Sprintf("read %s %s", op.Key, list(op.Seen))
}

// Txn is a transaction as its client saw it. A request on one key is a transaction with one operation. Check does not modify it.
type Txn struct {
	ID       TxnID
	Client   Client
	Invoked  Time // before anything was sent
	Returned Time // after the outcome was known; ignored if it is Unknown
	Outcome  Outcome
	Ops      []Op // in the order of execution
}

// String returns one line, for example: T7 client 2 [10, 25] committed: append x 1, read y [3 4].
func (t Txn) String() string {
	end := fmt.Sprint(int64(t.Returned))
	if t.end() == Never {
		end = "?"
	}
	ops := make([]string, len(t.Ops))
	for i, op := range t.Ops {
		ops[i] = op.String()
	}
	return fmt.Sprintf("%v client %d [%d, %s] %v: %s", t.ID, t.Client, t.Invoked, end, t.Outcome, strings.Join(ops, ", "))
}

// end returns the time at which t has certainly taken effect, if it ever does.
func (t Txn) end() Time {
	if t.Outcome == Unknown {
		return Never
	}
	return t.Returned
}

// list formats values. Of a long list it shows only the end, because that is where reads differ.
func list(vs []Value) string {
	const most, kept = 12, 8
	if len(vs) <= most {
		return fmt.Sprint(vs)
	}
	end := fmt.Sprint(vs[len(vs)-kept:])
	return fmt.Sprintf("[… %s (%d values)", end[1:], len(vs))
}
