package api

import (
	"errors"
	"fmt"
	"math"

	"github.com/ringkv/ringkv/api/internal/mediatype"
	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// Indexes into condMembers.
const (
	condKey = iota
	condKeyB64
	condLock
	condLockB64
	condVersion
	condExists
	condValue
	condValueB64
	condToken
)

var condMembers = [...]string{
	condKey: "key", condKeyB64: "key_b64", condLock: "lock", condLockB64: "lock_b64",
	condVersion: "version", condExists: "exists", condValue: "value", condValueB64: "value_b64", condToken: "token",
}

func (d *txnDecoder) conditions() error {
	return d.Array(func(int) error {
		c, err := d.condition()
		if err == nil && d.countItem() {
			d.txn.If = append(d.txn.If, c)
		}
		return err
	})
}

func (d *txnDecoder) condition() (c TxnCondition, err error) {
	seen, err := d.Object(condMembers[:], func(place int) error { return d.condMember(&c, place) })
	if err == nil {
		err = d.checkCondition(seen)
	}
	return c, err
}

func (d *txnDecoder) condMember(c *TxnCondition, place int) (err error) {
	switch place {
	case condKey, condKeyB64:
		c.Key, err = d.name(place == condKeyB64)
		return err
	case condLock, condLockB64:
		c.Key, err = d.name(place == condLockB64)
		return err
	case condVersion:
		var n int64
		n, err = d.Int(0, int64(MaxVersion))
		c.Test, c.Version = TestVersion, Version(n)
	case condExists:
		var exists bool
		if exists, err = d.Bool(); exists {
			c.Test = TestExists
		} else {
			c.Test = TestAbsent
		}
	case condValue, condValueB64:
		c.Test = TestValue
		c.Value, err = d.value(place == condValueB64)
	case condToken:
		var n int64
		n, err = d.Int(1, int64(MaxVersion))
		c.Test, c.Token = TestToken, FencingToken(n)
	}
	return err
}

// checkCondition checks that a condition has one key or lock and one test that applies to it.
func (d *txnDecoder) checkCondition(seen strictjson.Members) error {
	if err := d.exactlyOne(seen, condMembers[:], "key, key_b64, lock and lock_b64", condKey, condKeyB64, condLock, condLockB64); err != nil {
		return err
	}
	onLock := seen.Has(condLock, condLockB64)
	switch {
	case onLock && seen.Has(condVersion, condExists, condValue, condValueB64):
		return d.ErrorAt("must test a lock by token; version, exists and value apply to keys")
	case onLock && !seen.Has(condToken):
		return d.ErrorAt("must test the lock's token")
	case !onLock && seen.Has(condToken):
		return d.ErrorAt("applies to locks, not to keys", "token")
	case onLock:
		return nil
	default:
		return d.exactlyOne(seen, condMembers[:], "version, exists, value and value_b64", condVersion, condExists, condValue, condValueB64)
	}
}

// exactlyOne checks that exactly one of the members is present. words lists them for the error text.
func (d *txnDecoder) exactlyOne(seen strictjson.Members, names []string, words string, places ...int) error {
	count, last := 0, 0
	for _, place := range places {
		if seen.Has(place) {
			count, last = count+1, place
		}
	}
	switch count {
	case 0:
		return d.ErrorAt("must have one of " + words)
	case 1:
		return nil
	default:
		return d.ErrorAt("is not allowed here: use only one of "+words, names[last])
	}
}

// Indexes into opMembers.
const (
	opOp = iota
	opKey
	opKeyB64
	opValue
	opValueB64
	opTTL
	opKeepTTL
	opBy
	opMin
	opMax
	opContentType
	opContentTypeB64
	opJSON
)

var opMembers = [...]string{
	opOp: "op", opKey: "key", opKeyB64: "key_b64", opValue: "value", opValueB64: "value_b64",
	opTTL: "ttl", opKeepTTL: "keepttl", opBy: "by", opMin: "min", opMax: "max", opContentType: "content_type",
	opContentTypeB64: "content_type_b64", opJSON: "json",
}

// ops parses a branch. The result is never nil.
func (d *txnDecoder) ops() ([]TxnOp, error) {
	const usual = 2 // a transfer between two accounts
	ops := make([]TxnOp, 0, usual)
	err := d.Array(func(int) error {
		op, err := d.op()
		if err == nil && d.countItem() {
			ops = append(ops, op)
		}
		return err
	})
	return ops, err
}

func (d *txnDecoder) op() (op TxnOp, err error) {
	seen, err := d.Object(opMembers[:], func(place int) error { return d.opMember(&op, place) })
	if err == nil {
		err = d.checkOp(&op, seen)
	}
	return op, err
}

func (d *txnDecoder) opMember(op *TxnOp, place int) (err error) {
	switch place {
	case opOp:
		op.Kind, err = d.opKind()
	case opKey, opKeyB64:
		op.Key, err = d.name(place == opKeyB64)
	case opValue, opValueB64:
		op.Value, err = d.value(place == opValueB64)
	case opTTL:
		op.TTL, err = d.duration(MinTTL, MaxTTL, "must be a duration from 1ms to 87600h, such as 30s or 1h30m")
	case opKeepTTL:
		op.KeepTTL, err = d.Bool()
	case opBy:
		op.By, err = d.Int(math.MinInt64, math.MaxInt64)
	case opMin:
		op.Min, err = d.bound()
	case opMax:
		op.Max, err = d.bound()
	case opContentType, opContentTypeB64:
		op.ContentType, err = d.contentType(place == opContentTypeB64)
	case opJSON:
		op.ContentType = TypeJSON
		op.Value, err = d.json()
	}
	return err
}

func (d *txnDecoder) opKind() (TxnOpKind, error) {
	text, err := d.Word()
	if err != nil {
		return "", err
	}
	for _, kind := range [...]TxnOpKind{OpGet, OpPut, OpDelete, OpAdd, OpTouch} {
		if string(kind) == string(text) {
			return kind, nil
		}
	}
	return "", d.ErrorAt("must be get, put, delete, add or touch")
}

// contentType parses a media type, in base64 if b64 is set. It takes all that a PUT can store, so that every value can be copied.
func (d *txnDecoder) contentType(b64 bool) (string, error) {
	parsed, err := d.Text()
	if err != nil {
		return "", err
	}
	size := parsed.Len()
	if b64 {
		size = parsed.Base64Len()
	}
	if size > mediatype.MaxJoined(MaxContentTypeBytes) {
		return "", &LimitError{What: d.Pointer(), Limit: MaxContentTypeBytes, Actual: int64(size)}
	}
	text := parsed.Bytes()
	if b64 {
		if text, err = decodeBase64(text); err != nil {
			return "", d.ErrorAt(err.Error())
		}
	}
	stored := string(text)
	mediaType, coding := mediatype.Split(stored)
	if size = max(len(mediaType), len(coding)); size > MaxContentTypeBytes {
		return "", &LimitError{What: d.Pointer(), Limit: MaxContentTypeBytes, Actual: int64(size)}
	}
	if !mediatype.IsValid(stored) {
		return "", d.ErrorAt("must be a media type, such as text/plain")
	}
	return stored, nil
}

// json parses a value of any type, and returns it as it is stored.
func (d *txnDecoder) json() ([]byte, error) {
	value, err := d.Any(d.maxValue)
	if errors.Is(err, strictjson.ErrTooDeep) {
		return nil, &LimitError{What: d.Pointer(), Limit: d.maxValue}
	}
	if err != nil {
		return nil, err
	}
	if keep, err := d.countBytes(value.Len(), d.maxValue); !keep {
		return nil, err
	}
	return value.Bytes(), nil
}

func (d *txnDecoder) bound() (*int64, error) {
	n, err := d.Int(math.MinInt64, math.MaxInt64)
	return &n, err
}

// checkOp checks that an operation has all required members and none that does not apply to it.
func (d *txnDecoder) checkOp(op *TxnOp, seen strictjson.Members) error {
	if !seen.Has(opOp) {
		return d.ErrorAt("is missing", "op")
	}
	if err := d.exactlyOne(seen, opMembers[:], "key and key_b64", opKey, opKeyB64); err != nil {
		return err
	}
	for place := opValue; place <= opJSON; place++ {
		if seen.Has(place) && !belongs(op.Kind, place) {
			return d.ErrorAt(fmt.Sprintf("does not apply to op %q", op.Kind), opMembers[place])
		}
	}
	switch op.Kind {
	case OpPut:
		return d.checkPut(op, seen)
	case OpAdd:
		if !seen.Has(opBy) {
			return d.ErrorAt("is missing", "by")
		}
	}
	return nil
}

func (d *txnDecoder) checkPut(op *TxnOp, seen strictjson.Members) error {
	if err := d.exactlyOne(seen, opMembers[:], "value, value_b64 and json", opValue, opValueB64, opJSON); err != nil {
		return err
	}
	if seen.Has(opJSON) && seen.Has(opContentType) {
		return d.ErrorAt("cannot be combined with json", "content_type")
	}
	if seen.Has(opContentTypeB64) && (seen.Has(opJSON) || seen.Has(opContentType)) {
		return d.ErrorAt("cannot be combined with content_type or json", "content_type_b64")
	}
	if op.KeepTTL && seen.Has(opTTL) {
		return d.ErrorAt("cannot be combined with ttl", "keepttl")
	}
	return nil
}

// belongs reports whether a member other than op and key applies to operations of that kind.
func belongs(kind TxnOpKind, place int) bool {
	switch kind {
	case OpPut:
		return place <= opKeepTTL || place >= opContentType
	case OpAdd:
		return place == opTTL || place >= opBy && place <= opMax
	case OpTouch:
		return place == opTTL
	default:
		return false
	}
}
