package api

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// DecodeTxn decodes the body of POST /v1/txn strictly. It rejects unknown and repeated members, members that do not
// apply, wrong types, invalid UTF-8, lone surrogates, and text after the end. Values may have up to maxValueBytes; 0
// means DefaultMaxValueBytes. The result is within all limits of the API. Its protocol and timeout are set, and its
// durations are rounded up to milliseconds. It may share memory with body.
//
// Errors: *InvalidError and *LimitError with a JSON pointer such as "/then/3/by".
func DecodeTxn(body []byte, maxValueBytes int64) (*Txn, error) {
	d := txnDecoder{
		Scanner:  strictjson.New(body),
		maxValue: cmp.Or(maxValueBytes, DefaultMaxValueBytes),
		txn:      &Txn{Protocol: ProtocolAuto, Timeout: DefaultTxnTimeout},
	}
	if err := d.decode(); err != nil {
		return nil, requestError(err)
	}
	return d.txn, nil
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

// requestError converts an error of the scanner to an *InvalidError.
func requestError(err error) error {
	var e *strictjson.Error
	if !errors.As(err, &e) {
		return err
	}
	return &InvalidError{Where: cmp.Or(e.Pointer, "body"), Detail: e.Explain()}
}

// txnDecoder decodes one transaction.
type txnDecoder struct {
	*strictjson.Scanner
	txn      *Txn
	maxValue int64 // bytes

	items int   // number of conditions and operations; those above the limit are parsed and counted, but dropped
	bytes int64 // total size of keys and values
}

// Indexes into txnMembers.
const (
	txnIf = iota
	txnThen
	txnElse
	txnProtocol
	txnTimeout
)

var txnMembers = [...]string{txnIf: "if", txnThen: "then", txnElse: "else", txnProtocol: "protocol", txnTimeout: "timeout"}

func (d *txnDecoder) decode() error {
	seen, err := d.Object(txnMembers[:], d.member)
	if err != nil {
		return err
	}
	if err := d.End(); err != nil {
		return err
	}
	if err := d.checkLimits(); err != nil {
		return err
	}
	switch {
	case !seen.Has(txnThen):
		return d.ErrorAt("is missing", "then")
	case len(d.txn.Then) == 0 && len(d.txn.If) == 0:
		return d.ErrorAt("must not be empty if there is no condition", "then")
	}
	return nil
}

func (d *txnDecoder) checkLimits() error {
	switch {
	case d.items > MaxTxnItems:
		return &LimitError{What: "transaction", Limit: MaxTxnItems, Actual: int64(d.items), Unit: "conditions and operations"}
	case d.bytes > MaxTxnBytes:
		return &LimitError{What: "transaction", Limit: MaxTxnBytes, Actual: d.bytes}
	default:
		return nil
	}
}

func (d *txnDecoder) member(place int) (err error) {
	switch place {
	case txnIf:
		return d.conditions()
	case txnThen:
		d.txn.Then, err = d.ops()
	case txnElse:
		d.txn.Else, err = d.ops()
	case txnProtocol:
		d.txn.Protocol, err = d.protocol()
	case txnTimeout:
		d.txn.Timeout, err = d.duration(MinTxnTimeout, MaxTxnTimeout, "must be a duration from 1ms to 60s, such as 500ms or 2s")
	}
	return err
}

func (d *txnDecoder) protocol() (TxnProtocol, error) {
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

func (d *txnDecoder) duration(low, high time.Duration, detail string) (time.Duration, error) {
	return duration(d.Scanner, low, high, detail)
}

// duration parses a Go duration and rounds it up to milliseconds. detail is the error for any other text.
func duration(d *strictjson.Scanner, low, high time.Duration, detail string) (time.Duration, error) {
	text, err := d.Word()
	if err != nil {
		return 0, err
	}
	t, err := time.ParseDuration(string(text))
	if err != nil || t < low || t > high {
		return 0, d.ErrorAt(detail)
	}
	if rest := t % time.Millisecond; rest != 0 {
		t += time.Millisecond - rest
	}
	return t, nil
}

// countItem counts a condition or operation, and reports whether the number is within the limit.
func (d *txnDecoder) countItem() bool {
	d.items++
	return d.items <= MaxTxnItems
}

// name parses a key or a lock's name.
func (d *txnDecoder) name(b64 bool) ([]byte, error) {
	name, err := d.binary(b64, MaxKeyBytes)
	if err == nil && name != nil && len(name) == 0 {
		return nil, d.ErrorAt("must be 1 to 1024 bytes long")
	}
	return name, err
}

func (d *txnDecoder) value(b64 bool) ([]byte, error) { return d.binary(b64, d.maxValue) }

// binary parses a string, in base64 if b64 is set. It returns nil if the transaction is too large.
func (d *txnDecoder) binary(b64 bool, limit int64) ([]byte, error) {
	text, err := d.Text()
	if err != nil {
		return nil, err
	}
	size := text.Len()
	if b64 {
		size = text.Base64Len()
	}
	if keep, err := d.countBytes(size, limit); !keep {
		return nil, err
	}
	if !b64 {
		return text.Bytes(), nil
	}
	b, err := decodeBase64(text.Bytes())
	if err != nil {
		return nil, d.ErrorAt(err.Error())
	}
	return b, nil
}

// countBytes checks and counts the size of a key or value before it is copied. keep is false if the transaction is too large
// already: the rest is only counted, for the error.
func (d *txnDecoder) countBytes(size int, limit int64) (keep bool, err error) {
	if int64(size) > limit {
		return false, &LimitError{What: d.Pointer(), Limit: limit, Actual: int64(size)}
	}
	d.bytes += int64(size)
	return d.bytes <= MaxTxnBytes && d.items < MaxTxnItems, nil
}
