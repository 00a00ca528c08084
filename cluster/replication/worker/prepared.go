package worker

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/locktable"
)

// A Read with AwaitSpan waits for the transactions that hold a part of its span when it arrives, and for no later one. It waits in the
// lock queue for one key of one transaction at a time. Waiting for all keys at once could last for ever beside several hot keys.

// PreparedError is the ErrLocked of a Read with AwaitSpan. It names the transaction that the read was waiting for.
type PreparedError struct {
	Txn     command.TxnID
	Primary ring.PartitionID
}

func (e *PreparedError) Error() string { return ErrLocked.Error() }

// Unwrap returns ErrLocked.
func (e *PreparedError) Unwrap() error { return ErrLocked }

// heldKey is a key that an attempt of a transaction holds exclusively.
type heldKey struct {
	key     []byte
	txn     command.TxnID
	attempt command.Attempt
	primary ring.PartitionID
}

// heldKeys returns one key of each transaction that holds a part of a span exclusively. A transaction releases all its keys at once.
func heldKeys(locks *locktable.Table, s *engine.KeyRange) (held []heldKey) {
	seen := make(map[command.TxnID]bool)
	for _, key := range slices.Concat(locks.ExclusiveKeys(s.Start, s.End), locks.ExclusiveRanges(s.Start, s.End)) {
		if t, ok := locks.ExclusiveHolder(key); ok && !seen[t.ID] {
			seen[t.ID] = true
			held = append(held, heldKey{key, t.ID, t.Attempt, t.Primary})
		}
	}
	return held
}

// awaitNext sets Keys to the key of the next awaited transaction that still holds it. It returns false if none is left.
func (o *Op) awaitNext(locks *locktable.Table) bool {
	for ; len(o.awaited) > 0; o.awaited = o.awaited[1:] {
		h := &o.awaited[0]
		if t, ok := locks.ExclusiveHolder(h.key); ok && t.ID == h.txn && t.Attempt == h.attempt {
			o.Keys = [][]byte{h.key}
			return true
		}
	}
	return false
}

// lockedError returns the error of an op that cannot wait for a lock any longer.
func (o *Op) lockedError() error {
	if len(o.awaited) == 0 {
		return ErrLocked
	}
	return &PreparedError{o.awaited[0].txn, o.awaited[0].primary}
}
