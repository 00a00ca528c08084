package client

import (
	"cmp"
	"strings"

	"github.com/ringkv/ringkv/api"
)

// Range is a range of keys in a transaction. A transaction may have 16 of them. The cluster locks each as a whole, so no key can appear
// in it unnoticed. A range cannot follow an operation of the same branch that writes in it.
type Range struct {
	Prefix string // must contain a complete {tag}, unless the client's own prefix does; so one partition has all its keys
	Start  string // a whole key, with Prefix; inclusive; "" for no bound
	End    string // a whole key too; exclusive; "" for no bound
}

// NoMax is the upper bound of an IfCount that has none.
const NoMax = -1

// IfCount requires that r has from least to most keys. Both are 0 to 1,000; most may be NoMax.
func (t *Txn) IfCount(r Range, least, most int) *Txn {
	c := api.TxnCondition{Test: api.TestCount, Key: []byte(r.Prefix), Range: r.bounds()}
	c.Range.Min = least
	if most != NoMax {
		c.Range.Max = &most
	}
	return t.when(c)
}

// IfEmpty requires that r has no keys.
func (t *Txn) IfEmpty(r Range) *Txn { return t.IfCount(r, 0, 0) }

// List reads the first limit keys of r, 1 to 1,000, into OpResult.Items.
func (t *Txn) List(r Range, limit int) *Txn { return t.then(t.first(api.OpList, r, limit)) }

// ListKeys is List without values.
func (t *Txn) ListKeys(r Range, limit int) *Txn { return t.then(t.listKeysOp(r, limit)) }

// DeleteFirst removes the first limit keys of r, 1 to 1,000. OpResult.Deleted says how many there were. After a List with the same
// arguments it removes exactly the listed keys.
func (t *Txn) DeleteFirst(r Range, limit int) *Txn { return t.then(t.first(api.OpDelete, r, limit)) }

// DeleteRange removes all keys of r. The whole transaction fails with api.FailedTooMany if there are more than 1,000.
func (t *Txn) DeleteRange(r Range) *Txn { return t.then(r.op(api.OpDelete)) }

// ElseList is List in the else branch.
func (t *Txn) ElseList(r Range, limit int) *Txn { return t.otherwise(t.first(api.OpList, r, limit)) }

// ElseListKeys is ListKeys in the else branch.
func (t *Txn) ElseListKeys(r Range, limit int) *Txn { return t.otherwise(t.listKeysOp(r, limit)) }

// ElseDeleteFirst is DeleteFirst in the else branch.
func (t *Txn) ElseDeleteFirst(r Range, limit int) *Txn {
	return t.otherwise(t.first(api.OpDelete, r, limit))
}

// ElseDeleteRange is DeleteRange in the else branch.
func (t *Txn) ElseDeleteRange(r Range) *Txn { return t.otherwise(r.op(api.OpDelete)) }

// first returns an operation on the first keys of r. The client checks the limit: it would not send 0, so all keys would be deleted.
func (t *Txn) first(kind api.TxnOpKind, r Range, limit int) api.TxnOp {
	t.err = cmp.Or(t.err, checkRangeLimit(limit))
	op := r.op(kind)
	op.Range.Limit = limit
	return op
}

func (t *Txn) listKeysOp(r Range, limit int) api.TxnOp {
	op := t.first(api.OpList, r, limit)
	op.Range.KeysOnly = true
	return op
}

func checkRangeLimit(limit int) error {
	if limit < 1 || limit > api.MaxRangeKeys {
		return &api.InvalidError{Where: "the limit of a range", Detail: "must be from 1 to 1000"}
	}
	return nil
}

func (r Range) op(kind api.TxnOpKind) api.TxnOp {
	return api.TxnOp{Kind: kind, Key: []byte(r.Prefix), Range: r.bounds()}
}

func (r Range) bounds() *api.TxnRange {
	return &api.TxnRange{Start: []byte(r.Start), End: []byte(r.End)}
}

func (r Range) contains(key string) bool {
	return strings.HasPrefix(key, r.Prefix) && key >= r.Start && (r.End == "" || key < r.End)
}

func (r Range) overlaps(o Range) bool {
	lowest := max(r.Prefix, r.Start, o.Prefix, o.Start)
	return r.contains(lowest) && o.contains(lowest)
}

// onlyKey returns the range that contains key and no other.
func onlyKey(key string) Range { return Range{Prefix: key, End: key + "\x00"} }
