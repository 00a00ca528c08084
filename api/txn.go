package api

import (
	"strconv"
	"time"
)

// Txn is the body of POST /v1/txn: an atomic transaction on any keys. DecodeTxn describes how strictly its JSON is
// decoded.
type Txn struct {
	If       []TxnCondition // all must hold
	Then     []TxnOp        // run in order if all conditions hold; may be empty if there is a condition
	Else     []TxnOp        // run in order if a condition does not hold; nil means no else branch, which differs from an empty one
	Protocol TxnProtocol    // "" means ProtocolAuto
	Timeout  time.Duration  // for all attempts: 1 ms to 60 s, rounded up to milliseconds; 0 means 5 s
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

// TxnTest is the kind of a condition.
type TxnTest uint8

// The tests.
const (
	TestVersion TxnTest = iota + 1 // the key has TxnCondition.Version
	TestExists                     // the key exists
	TestAbsent                     // the key does not exist
	TestValue                      // the key has exactly TxnCondition.Value
	TestToken                      // the lock named TxnCondition.Key is held with TxnCondition.Token
)

// TxnCondition is a condition of a transaction. In JSON it has key or key_b64 (lock or lock_b64 for TestToken), and a
// member for the test.
type TxnCondition struct {
	Test    TxnTest
	Key     []byte       // the lock's name for TestToken
	Version Version      // TestVersion: 0 means that the key does not exist
	Value   []byte       // TestValue
	Token   FencingToken // TestToken
}

// TxnOpKind is the kind of an operation.
type TxnOpKind string

// The operations.
const (
	OpGet    TxnOpKind = "get"
	OpPut    TxnOpKind = "put"
	OpDelete TxnOpKind = "delete"
	OpAdd    TxnOpKind = "add"   // to a 64-bit decimal number; an absent key counts as 0; keeps the TTL
	OpTouch  TxnOpKind = "touch" // give an existing key another TTL, and change nothing else; fails if the key is absent
)

// TxnOp is an operation of a branch. It sees the effects of the operations before it. Encoding ignores fields that do
// not apply to Kind.
type TxnOp struct {
	Kind    TxnOpKind
	Key     []byte
	Value   []byte        // put
	TTL     time.Duration // put, touch; add: of a key that was absent: 1 ms to 87600 h, rounded up to milliseconds; 0 means no expiry
	KeepTTL bool          // put: keep the key's current TTL; TTL must be 0
	By      int64         // add
	Min     *int64        // add: lower bound of the sum; nil for none
	Max     *int64        // add: upper bound of the sum; nil for none

	ContentType string // put: media type of the value, up to 256 bytes; "" means TypeOctetStream
}

// AppendJSON appends the transaction as JSON.
func (t *Txn) AppendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	if len(t.If) > 0 {
		dst = append(dst, `"if":[`...)
		for i := range t.If {
			dst = append(t.If[i].AppendJSON(dst), ',')
		}
		dst[len(dst)-1] = ']'
		dst = append(dst, ',')
	}
	dst = appendOps(append(dst, `"then":`...), t.Then)
	if t.Else != nil {
		dst = appendOps(append(dst, `,"else":`...), t.Else)
	}
	if t.Protocol != "" {
		dst = append(dst, `,"protocol":`...)
		dst = appendString(dst, string(t.Protocol))
	}
	if t.Timeout != 0 {
		dst = append(dst, `,"timeout":"`...)
		dst = append(append(dst, t.Timeout.String()...), '"')
	}
	return append(dst, '}')
}

func appendOps(dst []byte, ops []TxnOp) []byte {
	dst = append(dst, '[')
	for i := range ops {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = ops[i].AppendJSON(dst)
	}
	return append(dst, ']')
}

// MarshalJSON implements json.Marshaler.
func (t Txn) MarshalJSON() ([]byte, error) { return t.AppendJSON(nil), nil }

// AppendJSON appends the condition as a JSON object. If Test is invalid, the object has no test, and nodes reject it.
func (c *TxnCondition) AppendJSON(dst []byte) []byte {
	name := "key"
	if c.Test == TestToken {
		name = "lock"
	}
	dst = appendText(append(dst, '{'), name, c.Key)
	switch c.Test {
	case TestVersion:
		dst = strconv.AppendUint(append(dst, `,"version":`...), uint64(c.Version), 10)
	case TestExists:
		dst = append(dst, `,"exists":true`...)
	case TestAbsent:
		dst = append(dst, `,"exists":false`...)
	case TestValue:
		dst = appendText(append(dst, ','), "value", c.Value)
	case TestToken:
		dst = strconv.AppendUint(append(dst, `,"token":`...), uint64(c.Token), 10)
	}
	return append(dst, '}')
}

// MarshalJSON implements json.Marshaler.
func (c TxnCondition) MarshalJSON() ([]byte, error) { return c.AppendJSON(nil), nil }

// AppendJSON appends the operation as a JSON object.
func (o *TxnOp) AppendJSON(dst []byte) []byte {
	dst = appendString(append(dst, `{"op":`...), string(o.Kind))
	dst = appendText(append(dst, ','), "key", o.Key)
	switch o.Kind {
	case OpPut:
		dst = o.appendPut(dst)
	case OpAdd:
		dst = o.appendTTL(o.appendAdd(dst))
	case OpTouch:
		dst = o.appendTTL(dst)
	}
	return append(dst, '}')
}

func (o *TxnOp) appendPut(dst []byte) []byte {
	dst = o.appendTTL(appendText(append(dst, ','), "value", o.Value))
	if o.KeepTTL {
		dst = append(dst, `,"keepttl":true`...)
	}
	if o.ContentType != "" {
		dst = appendText(append(dst, ','), "content_type", []byte(o.ContentType))
	}
	return dst
}

func (o *TxnOp) appendTTL(dst []byte) []byte {
	if o.TTL == 0 {
		return dst
	}
	dst = append(dst, `,"ttl":"`...)
	return append(append(dst, o.TTL.String()...), '"')
}

func (o *TxnOp) appendAdd(dst []byte) []byte {
	dst = strconv.AppendInt(append(dst, `,"by":`...), o.By, 10)
	if o.Min != nil {
		dst = strconv.AppendInt(append(dst, `,"min":`...), *o.Min, 10)
	}
	if o.Max != nil {
		dst = strconv.AppendInt(append(dst, `,"max":`...), *o.Max, 10)
	}
	return dst
}

// MarshalJSON implements json.Marshaler.
func (o TxnOp) MarshalJSON() ([]byte, error) { return o.AppendJSON(nil), nil }
