package client

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Txn is a transaction whose operations are known in advance: conditions, a branch to run if all of them hold, and
// optionally one to run otherwise. The methods append to it and return it. Transact runs it, and may do so more than
// once. One goroutine at a time may use a Txn.
//
// Do not modify byte slices that were passed to it until Transact returns. A transaction may have 1,024 conditions
// and operations, and 8 MiB of keys and values. Transact reports invalid transactions.
type Txn struct {
	req         api.Txn
	raw         []byte        // request body from TxnFromJSON; req has what was added to it
	key         string        // idempotency key; "" for none
	exactlyOnce bool          // generate an idempotency key for each Transact
	reserve     time.Duration // see call.reserve; set for the commit of a Tx
	reservation reservation   // that the commit of a Tx holds
	err         error         // the first argument that a method has rejected
}

// NewTxn returns an empty transaction.
func NewTxn(opts ...TxnOption) *Txn {
	t := &Txn{}
	for _, o := range opts {
		o.forTxn(t)
	}
	return t
}

// TxnFromJSON returns the transaction that body describes in the JSON format of the HTTP API. Protocol and TxnTimeout replace
// its members, and conditions and operations that are added follow its own. Without any of these, a client without a prefix sends body
// unchanged, and the node validates it.
func TxnFromJSON(body []byte, opts ...TxnOption) *Txn {
	t := NewTxn(opts...)
	t.raw = body
	return t
}

// extendsJSON reports whether t has a body from TxnFromJSON, and something that the body lacks.
func (t *Txn) extendsJSON() bool {
	r := &t.req
	return t.raw != nil && (r.If != nil || r.Then != nil || r.Else != nil || r.Protocol != "" || r.Timeout != 0 || r.Managed)
}

// decoded returns t with the body from TxnFromJSON, if it has one, merged into req. It does not change t.
func (t *Txn) decoded() *Txn {
	if t.raw == nil {
		return t
	}
	req, err := api.DecodeTxn(t.raw, 0)
	if err != nil && (t.req.If != nil || t.req.Then != nil) { // they may be all that the body lacks
		req, err = api.DecodePartialTxn(t.raw)
	}
	if err != nil {
		return &Txn{err: err}
	}
	req.If = append(req.If, t.req.If...)
	req.Then = append(req.Then, t.req.Then...)
	if req.Else == nil {
		req.Else = t.req.Else
	} else {
		req.Else = append(req.Else, t.req.Else...)
	}
	req.Protocol = cmp.Or(t.req.Protocol, req.Protocol)
	req.Timeout = cmp.Or(t.req.Timeout, req.Timeout)
	req.Managed = req.Managed || t.req.Managed
	merged := *t
	merged.req, merged.raw = *req, nil
	return &merged
}

// IfVersion requires that key has this version; 0 means that it is absent.
func (t *Txn) IfVersion(key string, version api.Version) *Txn {
	return t.when(api.TxnCondition{Test: api.TestVersion, Key: []byte(key), Version: version})
}

// IfExists requires that key exists.
func (t *Txn) IfExists(key string) *Txn {
	return t.when(api.TxnCondition{Test: api.TestExists, Key: []byte(key)})
}

// IfAbsent requires that key does not exist.
func (t *Txn) IfAbsent(key string) *Txn {
	return t.when(api.TxnCondition{Test: api.TestAbsent, Key: []byte(key)})
}

// IfValue requires that key has exactly this value.
func (t *Txn) IfValue(key string, value []byte) *Txn {
	return t.when(api.TxnCondition{Test: api.TestValue, Key: []byte(key), Value: value})
}

// IfContentType requires that key exists, and has exactly this media type. That of a journal's counter contains the journal's id.
func (t *Txn) IfContentType(key, mediaType string) *Txn {
	return t.when(api.TxnCondition{Test: api.TestContentType, Key: []byte(key), Value: []byte(mediaType)})
}

// IfLock requires that the lock called name is held with this fencing token.
func (t *Txn) IfLock(name string, token api.FencingToken) *Txn {
	return t.when(api.TxnCondition{Test: api.TestToken, Key: []byte(name), Token: token})
}

func (t *Txn) when(c api.TxnCondition) *Txn {
	t.req.If = append(t.req.If, c)
	return t
}

// Get reads key. The result includes writes of earlier operations of this transaction.
func (t *Txn) Get(key string) *Txn { return t.then(getOp(key)) }

// Put stores value under key. Without TTL or KeepTTL the key does not expire.
func (t *Txn) Put(key string, value []byte, life ...Lifetime) *Txn {
	return t.then(putOp(key, value, life))
}

// PutJSON stores v under key, encoded by encoding/json, with the media type application/json. If v cannot be encoded, Transact fails.
func (t *Txn) PutJSON(key string, v any, life ...Lifetime) *Txn {
	text, err := json.Marshal(v)
	if err != nil {
		t.err = cmp.Or(t.err, fmt.Errorf("value of key %s: %w", shorten(key), nameByteOrderMark(err, v)))
	}
	return t.PutAs(key, api.TypeJSON, text, life...)
}

// PutAs is Put with a media type, which is stored with the value.
func (t *Txn) PutAs(key, mediaType string, value []byte, life ...Lifetime) *Txn {
	op := putOp(key, value, life)
	op.ContentType = mediaType
	return t.then(op)
}

// Touch gives key another TTL, or none if ttl is 0, and leaves its value alone. The whole transaction fails if the key does not exist.
func (t *Txn) Touch(key string, ttl time.Duration) *Txn { return t.then(touchOp(key, ttl)) }

// Delete removes key. It succeeds if there is no such key.
func (t *Txn) Delete(key string) *Txn { return t.then(deleteOp(key)) }

// Add adds by to the decimal number in key; an absent key counts as 0. The result has the new number. The whole
// transaction fails if the sum violates a bound or exceeds 64 bits, or if the value is not a number.
func (t *Txn) Add(key string, by int64, bounds ...Bound) *Txn { return t.then(addOp(key, by, bounds)) }

func (t *Txn) then(op api.TxnOp) *Txn {
	t.req.Then = append(t.req.Then, op)
	return t
}

// Else adds an else branch. It runs if a condition does not hold, and Transact then succeeds; the branch may be
// empty. ElseGet and the other methods of that branch call it implicitly.
func (t *Txn) Else() *Txn {
	if t.req.Else == nil {
		t.req.Else = []api.TxnOp{}
	}
	return t
}

// ElseGet is Get in the else branch.
func (t *Txn) ElseGet(key string) *Txn { return t.otherwise(getOp(key)) }

// ElsePut is Put in the else branch.
func (t *Txn) ElsePut(key string, value []byte, life ...Lifetime) *Txn {
	return t.otherwise(putOp(key, value, life))
}

// ElseTouch is Touch in the else branch.
func (t *Txn) ElseTouch(key string, ttl time.Duration) *Txn { return t.otherwise(touchOp(key, ttl)) }

// ElseDelete is Delete in the else branch.
func (t *Txn) ElseDelete(key string) *Txn { return t.otherwise(deleteOp(key)) }

// ElseAdd is Add in the else branch.
func (t *Txn) ElseAdd(key string, by int64, bounds ...Bound) *Txn {
	return t.otherwise(addOp(key, by, bounds))
}

func (t *Txn) otherwise(op api.TxnOp) *Txn {
	t.req.Else = append(t.req.Else, op)
	return t
}

// IdempotencyKey sets a key of 1 to 256 visible ASCII characters that identifies the transaction for 24 hours. If any
// client sends the same transaction again under this key, it gets the first response, and nothing is written again. A
// different transaction under the same key fails with api.ErrKeyReused. With an empty key, Transact fails with ErrInvalid.
//
// The response is stored in a partition that depends on the idempotency key. So unlike ExactlyOnce, this usually adds a participant.
func (t *Txn) IdempotencyKey(key string) *Txn {
	if key == "" {
		t.err = cmp.Or(t.err, error(&api.InvalidError{Where: "the idempotency key", Detail: "is empty: give one, or leave IdempotencyKey out"}))
	}
	t.key = key
	return t
}

func getOp(key string) api.TxnOp { return api.TxnOp{Kind: api.OpGet, Key: []byte(key)} }

func touchOp(key string, ttl time.Duration) api.TxnOp {
	return api.TxnOp{Kind: api.OpTouch, Key: []byte(key), TTL: ttl}
}

func deleteOp(key string) api.TxnOp { return api.TxnOp{Kind: api.OpDelete, Key: []byte(key)} }

func putOp(key string, value []byte, life []Lifetime) api.TxnOp {
	op := api.TxnOp{Kind: api.OpPut, Key: []byte(key), Value: value}
	for _, l := range life {
		if l.keep {
			op.KeepTTL = true // a node refuses it beside a TTL
		} else {
			op.TTL = l.ttl
		}
	}
	return op
}

func addOp(key string, by int64, bounds []Bound) api.TxnOp {
	op := api.TxnOp{Kind: api.OpAdd, Key: []byte(key), By: by}
	for _, b := range bounds {
		if b.min != nil && (op.Min == nil || *b.min > *op.Min) {
			op.Min = b.min
		}
		if b.max != nil && (op.Max == nil || *b.max < *op.Max) {
			op.Max = b.max
		}
		op.TTL = cmp.Or(b.ttl, op.TTL)
	}
	return op
}

// Bound is a limit of the sum of Add or AddField, of the number of IfNumber or IfFieldNumber, or of the life of the counter of Add.
// If a number has several limits, all must hold.
type Bound struct {
	min, max *int64
	ttl      time.Duration
}

// AtLeast requires a number of n or more.
func AtLeast(n int64) Bound { return Bound{min: &n} }

// AtMost requires a number of n or less.
func AtMost(n int64) Bound { return Bound{max: &n} }

// CounterTTL makes a counter expire after ttl, if this Add creates it; 0 means no expiry. An existing counter keeps its TTL.
func CounterTTL(ttl time.Duration) Bound { return Bound{ttl: ttl} }

// TxnOption is an option of NewTxn, TxnFromJSON and Txn.
type TxnOption interface{ forTxn(t *Txn) }

type txnOption func(t *Txn)

func (o txnOption) forTxn(t *Txn) { o(t) }

// Managed lets the transaction create, change and delete protected keys: counters of journals, and the keys of consumer groups. It is for
// tools that keep the rules of consumer groups. Programs do not need it.
func Managed() TxnOption { return txnOption(func(t *Txn) { t.req.Managed = true }) }

// Protocol sets the commit protocol for transactions over several partitions. The default is api.ProtocolAuto.
func Protocol(p api.TxnProtocol) TxnOption { return txnOption(func(t *Txn) { t.req.Protocol = p }) }

// TxnTimeout limits how long the node tries to commit the transaction: 1ms to 60s, default 5s.
func TxnTimeout(d time.Duration) TxnOption { return txnOption(func(t *Txn) { t.req.Timeout = d }) }

// ExactlyOnce makes sure that the caller learns the outcome, even if the node that received the transaction dies. The
// client generates an idempotency key. If a response is missing, it sends the same request again under that key, for
// up to a minute or until the context ends. The cluster then returns the first response and writes nothing again.
//
// The cluster stores each response for 24 hours. From feature level 18 on, it usually needs no further partition for that.
func ExactlyOnce() TxnOption { return txnOption(func(t *Txn) { t.exactlyOnce = true }) }

// routingKey returns a key of a participant, "" if none is known.
func (t *Txn) routingKey() string {
	switch {
	case len(t.req.Then) > 0:
		return string(t.req.Then[0].Key)
	case len(t.req.If) > 0:
		return string(t.req.If[0].Key)
	default:
		return ""
	}
}

// OpResult is the result of one operation. That of an operation on a range has only Items or Deleted.
type OpResult struct {
	Key     string
	Exists  bool        // false after a delete, and after a get of an absent key
	Value   []byte      // after a get, an add or an append; otherwise nil
	Version api.Version // the key's version after the operation; 0 if it does not exist

	Items   []Item // after a list: not nil; each has Key and Version, and Value unless only keys were listed
	Deleted int    // after a delete of a range: the number of keys
}

// Int returns the number that a get, an add or an append returned; 0 for an absent key. It fails if the value is not a decimal
// number in 64 bits.
func (r *OpResult) Int() (int64, error) {
	if !r.Exists {
		return 0, nil
	}
	return strconv.ParseInt(string(r.Value), 10, 64)
}
