package client

import (
	"errors"
	"slices"
)

// errAppended is returned when a journal is read after an Append to it.
var errAppended = errors.New("cannot read a journal after Append in the same transaction: " +
	"the entry gets its number at the commit, so read the journal first")

// Append adds an entry to a journal when the transaction commits; see Txn.Append. It reads nothing, so it causes no retries, and a run
// that does not commit uses no number. Do not modify value before the commit. If an option is invalid, Txn commits nothing and fails.
//
// Include gets the value that its key has at the commit, after the writes that the function has made before this call.
//
// The entry gets its number at the commit, so later reads of the counter or the entries fail. To know the number, Get the counter first:
// the entry gets the next one, and the function runs again if another transaction appends meanwhile.
func (tx *Tx) Append(key string, value []byte, opts ...AppendOption) {
	tx.append(NewTxn().Append(key, value, opts...))
}

// AppendJSON is Append of v, encoded by encoding/json, with the media type application/json.
func (tx *Tx) AppendJSON(key string, v any, opts ...AppendOption) {
	tx.append(NewTxn().AppendJSON(key, v, opts...))
}

// append buffers the only operation of t.
func (tx *Tx) append(t *Txn) {
	tx.journals = append(tx.journals, string(t.req.Then[0].Key))
	tx.writeComputed(t, errAppended)
}

// mayHaveAppended reports whether a buffered append may create key.
func (tx *Tx) mayHaveAppended(key string) bool {
	return slices.ContainsFunc(tx.journals, func(journal string) bool { return entryNumber(journal, key) > 0 })
}

// checkAppendedIn returns an error if a buffered append may create a key in r.
func (tx *Tx) checkAppendedIn(r Range) error {
	for _, journal := range tx.journals {
		if r.overlaps(entryRange(journal, 1)) {
			return errAppended
		}
	}
	return nil
}
