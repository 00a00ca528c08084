package api

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// Txn is the body of POST /v1/txn: an atomic transaction on any keys. DecodeTxn describes how strictly its JSON is
// decoded.
type Txn struct {
	If       []TxnCondition // all must hold
	Then     []TxnOp        // run in order if all conditions hold; may be empty if there is a condition
	Else     []TxnOp        // run in order if a condition does not hold; nil means no else branch, which differs from an empty one
	Protocol TxnProtocol    // "" means ProtocolAuto
	Timeout  time.Duration  // for all attempts: 1 ms to 60 s, rounded up to milliseconds; 0 means 5 s

	// Managed lets all operations create, change and delete protected keys. It is for tools that keep the rules of consumer groups.
	Managed bool
}

// TxnProtocol is the commit protocol of a transaction.
type TxnProtocol string

// The protocols.
const (
	ProtocolAuto TxnProtocol = "auto" // the default: the votes are the commit record
	Protocol2PC  TxnProtocol = "2pc"  // with an explicit decision record in one partition
	Protocol3PC  TxnProtocol = "3pc"  // with a pre-commit round: locks are not kept while a partition is unavailable
	Protocol1PC  TxnProtocol = "1pc"  // in responses only: one partition took part
)

// FencingToken identifies the holder of a lock: positive, below 2^53, higher than that of every earlier holder. 0
// means that the lock is free.
type FencingToken uint64

// AppendJSON appends the transaction as JSON.
func (t *Txn) AppendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	if len(t.If) > 0 {
		dst = append(appendArray(append(dst, `"if":`...), t.If, (*TxnCondition).AppendJSON), ',')
	}
	dst = appendArray(append(dst, `"then":`...), t.Then, (*TxnOp).AppendJSON)
	if t.Else != nil {
		dst = appendArray(append(dst, `,"else":`...), t.Else, (*TxnOp).AppendJSON)
	}
	if t.Managed {
		dst = append(dst, `,"managed":true`...)
	}
	if t.Protocol != "" {
		dst = appendString(append(dst, `,"protocol":`...), string(t.Protocol))
	}
	return append(appendDuration(dst, "timeout", t.Timeout), '}')
}

// MarshalJSON implements json.Marshaler.
func (t Txn) MarshalJSON() ([]byte, error) { return t.AppendJSON(nil), nil }

var txnMembers = [...]string{"if", "then", "else", "protocol", "timeout", "managed"}

// DecodeTxn decodes the body of POST /v1/txn strictly. It rejects unknown and repeated members, members that do not
// apply, wrong types, invalid UTF-8, lone surrogates, and text after the end. Values may have up to maxValueBytes; 0
// means DefaultMaxValueBytes. The result is within all limits of the API, but only nodes check the tags, order and
// number of ranges. Its protocol and timeout are set, and its durations are rounded up to milliseconds. It may share
// memory with body.
//
// Errors: *InvalidError and *LimitError with a JSON pointer such as "/then/3/by".
func DecodeTxn(body []byte, maxValueBytes int64) (*Txn, error) {
	return decodeTxn(body, cmp.Or(maxValueBytes, DefaultMaxValueBytes), true)
}

// DecodePartialTxn is DecodeTxn for a body to which the caller adds conditions or operations, so "then" may be absent or empty.
func DecodePartialTxn(body []byte) (*Txn, error) {
	return decodeTxn(body, DefaultMaxValueBytes, false)
}

func decodeTxn(body []byte, maxValueBytes int64, whole bool) (*Txn, error) {
	const leastOpBytes = len(`{"op":"get","key":"k"}`)
	ops := min(bytes.Count(body, []byte(`"op"`)), len(body)/leastOpBytes, MaxTxnItems)
	d := newDecoder(body)
	d.maxValue = maxValueBytes
	t := &Txn{Protocol: ProtocolAuto, Timeout: DefaultTxnTimeout}
	err := d.request(txnMembers[:], func(name string) (err error) {
		switch name {
		case "if":
			t.If, err = appendItems(&d, nil, d.condition)
		case "then":
			t.Then, err = appendItems(&d, make([]TxnOp, 0, ops), d.op)
		case "else":
			t.Else, err = appendItems(&d, []TxnOp{}, d.op)
		case "managed":
			t.Managed, err = d.Bool()
		case "protocol":
			t.Protocol, err = d.protocol()
		case "timeout":
			t.Timeout, err = d.duration(MinTxnTimeout, MaxTxnTimeout, "must be a duration from 1ms to 60s, such as 500ms or 2s")
		}
		return err
	}, func(seen strictjson.Members) error { return d.checkTxn(t, seen, whole) })
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(checkManaged(t.Then, SectionThen, t.Managed), checkManaged(t.Else, SectionElse, t.Managed)); err != nil {
		return nil, err
	}
	return t, nil
}

// checkManaged refuses a managed put that gives a protected key a TTL. With all, every operation of the branch is managed.
func checkManaged(ops []TxnOp, in TxnSection, all bool) error {
	for i := range ops {
		if op := &ops[i]; (all || op.Managed) && op.Kind == OpPut && op.TTL != 0 && keyformat.IsProtected(op.ContentType) {
			return &InvalidError{Where: fmt.Sprintf("/%s/%d/ttl", in, i), Detail: "does not apply to a protected key, which never expires"}
		}
	}
	return nil
}

// UnmarshalJSON implements json.Unmarshaler, as strictly as DecodeTxn.
func (t *Txn) UnmarshalJSON(b []byte) error {
	txn, err := DecodeTxn(bytes.Clone(b), 0)
	if err != nil {
		return err
	}
	*t = *txn
	return nil
}

// appendItems parses an array of conditions or operations, counts them, and appends those within the limit.
func appendItems[T any](d *decoder, items []T, parse func() (T, error)) ([]T, error) {
	err := d.Array(func(int) error {
		item, err := parse()
		if d.items++; d.items <= MaxTxnItems {
			items = append(items, item)
		}
		return err
	})
	return items, err
}

func (d *decoder) protocol() (TxnProtocol, error) {
	text, err := d.Word()
	if err != nil {
		return "", err
	}
	switch p := TxnProtocol(text); p {
	case ProtocolAuto, Protocol2PC, Protocol3PC:
		return p, nil
	default:
		return "", d.ErrorAt("must be auto, 2pc or 3pc")
	}
}

func (d *decoder) checkTxn(t *Txn, seen strictjson.Members, whole bool) error {
	switch {
	case d.items > MaxTxnItems:
		return &LimitError{What: "transaction", Limit: MaxTxnItems, Actual: int64(d.items), Unit: "conditions and operations"}
	case d.bytes > MaxTxnBytes:
		return &LimitError{What: "transaction", Limit: MaxTxnBytes, Actual: d.bytes}
	case !whole:
		return nil
	case seen.Has("then") && len(t.Then) == 0 && len(t.If) == 0:
		return d.ErrorAt("must not be empty if there is no condition", "then")
	}
	return d.require(seen, "then")
}
