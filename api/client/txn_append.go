package client

import "github.com/ringkv/ringkv/api"

// Append adds value as the next entry of a journal. key is the journal's counter, and must contain a complete {tag}. The entry gets the
// key EntryKey(key, n), where n counts from 1 without gaps, in the order of the commits. The result has n as its value, and the version of
// the entry.
//
// A transaction may have 128 appends beside its 16 ranges.
// A later List or delete of a range in the same branch must not overlap the journal.
func (t *Txn) Append(key string, value []byte, opts ...AppendOption) *Txn {
	return t.then(t.appendOp(key, "", value, opts))
}

// AppendJSON is Append of v, encoded by encoding/json, with the media type application/json. Use json.RawMessage for JSON text.
func (t *Txn) AppendJSON(key string, v any, opts ...AppendOption) *Txn {
	return t.then(t.appendOp(key, api.TypeJSON, t.encode(key, v, encodeJSON), opts))
}

// ElseAppend is Append in the else branch.
func (t *Txn) ElseAppend(key string, value []byte, opts ...AppendOption) *Txn {
	return t.otherwise(t.appendOp(key, "", value, opts))
}

// ElseAppendJSON is AppendJSON in the else branch.
func (t *Txn) ElseAppendJSON(key string, v any, opts ...AppendOption) *Txn {
	return t.otherwise(t.appendOp(key, api.TypeJSON, t.encode(key, v, encodeJSON), opts))
}

func (t *Txn) appendOp(key, mediaType string, value []byte, opts []AppendOption) api.TxnOp {
	op := api.TxnOp{Kind: api.OpAppend, Key: []byte(key), Value: value, ContentType: mediaType}
	for _, o := range opts {
		o.forAppend(t, &op)
	}
	return op
}

// AppendOption is an option of Append and AppendJSON: Include, Stamp or TTL. The TTL is that of the entry; the counter does not get it.
type AppendOption interface {
	forAppend(t *Txn, op *api.TxnOp)
}

func (o Lifetime) forAppend(t *Txn, op *api.TxnOp) {
	if o.keep {
		t.reject("KeepTTL", string(op.Key), "does not apply to an append, whose entry is a new key: use TTL")
	}
	op.TTL = o.ttl
}

type includeOption struct{ name, key string }

// Include adds a member to the entry, which must be a JSON object. The member has the value of key, as the earlier operations of the
// transaction have left it, or null if key is absent. That value must be JSON, as a counter is. key must have the {tag} of the journal.
// An append may include 16 keys.
func Include(name, key string) AppendOption { return includeOption{name, key} }

func (o includeOption) forAppend(t *Txn, op *api.TxnOp) {
	switch {
	case !isText(o.name):
		t.reject("Include", string(op.Key), `has a name that is empty or not UTF-8: want the name of a new member, such as "balance"`)
	case !isText(o.key):
		t.reject("Include", string(op.Key), "has a key that is empty or not UTF-8: want a key in UTF-8 with the {tag} of the journal")
	}
	op.Include = append(op.Include, api.TxnInclude{Name: o.name, Key: []byte(o.key)})
}

type stampOption struct{ name string }

// Stamp adds a member to the entry, which must be a JSON object. The member has the time of the node that receives the transaction, such
// as "2026-05-04T09:30:00.123Z". Stamps are usually out of order by at most the transaction's timeout plus the skew of the nodes' clocks.
func Stamp(name string) AppendOption { return stampOption{name} }

func (o stampOption) forAppend(t *Txn, op *api.TxnOp) {
	switch {
	case !isText(o.name):
		t.reject("Stamp", string(op.Key), `has a name that is empty or not UTF-8: want the name of a new member, such as "at"`)
	case op.Stamp != "":
		t.reject("Stamp", string(op.Key), "is given twice: an entry has one stamp")
	}
	op.Stamp = o.name
}
