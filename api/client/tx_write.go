package client

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Errors of a read that follows a write whose result only the node knows.
var (
	errAdded        = errors.New("cannot read a key after Add in the same transaction: its value is known only after the commit")
	errEdited       = errors.New("cannot read a key after Patch or AddField in the same transaction: its value is known only after the commit")
	errRangeDeleted = errors.New("cannot read in a range after DeleteRange or DeleteFirst in the same transaction: read the range first")
)

// Put stores value under key when the transaction commits. Without TTL or KeepTTL the key does not expire. Do not
// modify value before the commit.
//
// The key gets the media type application/octet-stream, whatever it had. For a JSON document use PutJSON or Patch.
func (tx *Tx) Put(key string, value []byte, life ...Lifetime) { tx.PutAs(key, "", value, life...) }

// PutJSON is Put of v, encoded by encoding/json, with the media type application/json. If v cannot be encoded, Txn commits nothing and fails.
func (tx *Tx) PutJSON(key string, v any, life ...Lifetime) {
	tx.PutAs(key, api.TypeJSON, tx.operationOf(NewTxn().PutJSON(key, v)).Value, life...)
}

// PutAs is Put with a media type, which is stored with the value.
func (tx *Tx) PutAs(key, mediaType string, value []byte, life ...Lifetime) {
	if value == nil {
		value = []byte{}
	}
	op := putOp(key, value, life)
	op.ContentType = mediaType
	tx.write(op, writeEntry{value: value})
}

// Delete removes key when the transaction commits. It succeeds if there is no such key.
func (tx *Tx) Delete(key string) { tx.write(deleteOp(key), writeEntry{}) }

// Touch gives key another TTL when the transaction commits, or none if ttl is 0. The key must exist then.
func (tx *Tx) Touch(key string, ttl time.Duration) { tx.ops = append(tx.ops, touchOp(key, ttl)) }

// Add adds by to the number in key when the transaction commits; see Txn.Add.
func (tx *Tx) Add(key string, by int64, bounds ...Bound) {
	tx.write(addOp(key, by, bounds), writeEntry{unknown: errAdded})
}

// AddField adds by to a member of the JSON value of key when the transaction commits; see Txn.AddField. It reads nothing, so it causes no
// retries. Later reads of key fail.
func (tx *Tx) AddField(key, field string, by int64, bounds ...Bound) {
	tx.writeComputed(NewTxn().AddField(key, field, by, bounds...), errEdited)
}

// Patch applies a JSON Merge Patch to the object in key when the transaction commits; see Txn.Patch. It reads nothing, so it causes no
// retries. Later reads of key fail.
func (tx *Tx) Patch(key string, patch any) { tx.writeComputed(NewTxn().Patch(key, patch), errEdited) }

// DeleteRange removes all keys that r has when the transaction commits; see Txn.DeleteRange. It cannot follow a write in r. Later reads in r
// fail, except those of keys that the function has written since.
func (tx *Tx) DeleteRange(r Range) { tx.deleteIn(r, NewTxn().DeleteRange(r)) }

// DeleteFirst is DeleteRange for the first limit keys of r, 1 to 1,000.
func (tx *Tx) DeleteFirst(r Range, limit int) { tx.deleteIn(r, NewTxn().DeleteFirst(r, limit)) }

// deleteIn buffers the only operation of t, which deletes keys of r.
func (tx *Tx) deleteIn(r Range, t *Txn) {
	for key := range tx.writeSet {
		if r.contains(key) {
			tx.writeSet[key] = writeEntry{unknown: errRangeDeleted}
		}
	}
	tx.cleared = append(tx.cleared, r)
	tx.ops = append(tx.ops, tx.operationOf(t))
}

// deletesIn reports whether a buffered delete of a range may remove a key of r.
func (tx *Tx) deletesIn(r Range) bool { return slices.ContainsFunc(tx.cleared, r.overlaps) }

// writeComputed buffers the only operation of t, whose result the node computes. Later reads of its key fail with unknown.
func (tx *Tx) writeComputed(t *Txn, unknown error) {
	tx.write(tx.operationOf(t), writeEntry{unknown: unknown})
}

// operationOf returns the only operation of t. If t has rejected an argument, the commit fails.
func (tx *Tx) operationOf(t *Txn) api.TxnOp {
	tx.err = cmp.Or(tx.err, t.err)
	return t.req.Then[0]
}

func (tx *Tx) write(op api.TxnOp, o writeEntry) {
	if tx.writeSet == nil {
		tx.writeSet = make(map[string]writeEntry)
	}
	tx.writeSet[string(op.Key)] = o
	tx.ops = append(tx.ops, op)
}
