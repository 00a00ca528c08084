package client

import (
	"cmp"
	"slices"

	"github.com/ringkv/ringkv/api"
)

// IfLock requires that the lock called name is held with this fencing token when the transaction commits, even if it has no writes.
// Otherwise nothing is written, the function does not run again, and Txn returns a *TxnFailedError whose failure has the lock's name.
func (tx *Tx) IfLock(name string, token api.FencingToken) {
	tx.conditions = append(tx.conditions, NewTxn().IfLock(name, token).req.If...)
}

// IfVersion requires that key has this version when the transaction commits; 0 means that it is absent. Otherwise nothing is written, and
// Txn returns a *TxnFailedError. The index of a failure counts the function's conditions, in the order of their calls.
//
// A condition reads nothing, so it causes no retries. It tests the key before all writes of the transaction. So call it before the function
// writes that key, or Txn fails with ErrInvalid.
func (tx *Tx) IfVersion(key string, version api.Version) {
	tx.require(onlyKey(key), NewTxn().IfVersion(key, version))
}

// IfExists requires that key exists. It is a condition, as IfVersion is.
func (tx *Tx) IfExists(key string) { tx.require(onlyKey(key), NewTxn().IfExists(key)) }

// IfAbsent requires that key does not exist. It is a condition, as IfVersion is.
func (tx *Tx) IfAbsent(key string) { tx.require(onlyKey(key), NewTxn().IfAbsent(key)) }

// IfValue requires that key has exactly this value. It is a condition, as IfVersion is.
func (tx *Tx) IfValue(key string, value []byte) {
	tx.require(onlyKey(key), NewTxn().IfValue(key, value))
}

// IfContentType adds the condition of Txn.IfContentType; see IfVersion.
func (tx *Tx) IfContentType(key, mediaType string) {
	tx.require(onlyKey(key), NewTxn().IfContentType(key, mediaType))
}

// IfNumber adds the condition of Txn.IfNumber; see IfVersion.
func (tx *Tx) IfNumber(key string, bounds ...Bound) {
	tx.require(onlyKey(key), NewTxn().IfNumber(key, bounds...))
}

// IfField adds the condition of Txn.IfField; see IfVersion.
func (tx *Tx) IfField(key, field string, v any) {
	tx.require(onlyKey(key), NewTxn().IfField(key, field, v))
}

// IfFieldExists adds the condition of Txn.IfFieldExists; see IfVersion.
func (tx *Tx) IfFieldExists(key, field string) {
	tx.require(onlyKey(key), NewTxn().IfFieldExists(key, field))
}

// IfFieldAbsent adds the condition of Txn.IfFieldAbsent; see IfVersion.
func (tx *Tx) IfFieldAbsent(key, field string) {
	tx.require(onlyKey(key), NewTxn().IfFieldAbsent(key, field))
}

// IfFieldNumber adds the condition of Txn.IfFieldNumber; see IfVersion.
func (tx *Tx) IfFieldNumber(key, field string, bounds ...Bound) {
	tx.require(onlyKey(key), NewTxn().IfFieldNumber(key, field, bounds...))
}

// IfCount adds the condition of Txn.IfCount; see IfVersion.
func (tx *Tx) IfCount(r Range, least, most int) { tx.require(r, NewTxn().IfCount(r, least, most)) }

// IfEmpty requires that r has no keys. It is a condition, as IfVersion is.
func (tx *Tx) IfEmpty(r Range) { tx.IfCount(r, 0, 0) }

// require buffers the only condition of t, which tests the keys of r. A node evaluates conditions first. So one that follows a write would
// not see it, although reads do: a check of a balance would miss an earlier withdrawal.
func (tx *Tx) require(r Range, t *Txn) {
	if tx.writesIn(r) {
		t.reject("the condition", r.Prefix, "follows a write of that key, which it would not see: put the condition before the write")
	}
	tx.err = cmp.Or(tx.err, t.err)
	tx.conditions = append(tx.conditions, t.req.If...)
}

// writesIn reports whether a buffered operation may change a key of r.
func (tx *Tx) writesIn(r Range) bool {
	return tx.deletesIn(r) || tx.checkAppendedIn(r) != nil ||
		slices.ContainsFunc(tx.ops, func(op api.TxnOp) bool { return op.Range == nil && r.contains(string(op.Key)) })
}
