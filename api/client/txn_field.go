package client

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api"
)

// IfField requires that a member of the JSON value of key equals v, which is a string, a 64-bit integer, a boolean or nil. field is a JSON
// Pointer (RFC 6901), such as "/status". Every condition on a field is false if the value is not JSON.
func (t *Txn) IfField(key, field string, v any) *Txn {
	return t.whenField(api.TxnCondition{Test: api.TestJSON, Key: []byte(key), Field: field, Value: t.encode(key, v, encodeJSON)})
}

// IfFieldExists requires that the JSON value of key has this member, even if it is null.
func (t *Txn) IfFieldExists(key, field string) *Txn {
	return t.whenField(api.TxnCondition{Test: api.TestExists, Key: []byte(key), Field: field})
}

// IfFieldAbsent requires that key is absent, or that its JSON value lacks this member.
func (t *Txn) IfFieldAbsent(key, field string) *Txn {
	return t.whenField(api.TxnCondition{Test: api.TestAbsent, Key: []byte(key), Field: field})
}

// IfNumber requires that the value of key is an integer within the bounds: AtLeast, AtMost or both. An absent key counts as 0.
func (t *Txn) IfNumber(key string, bounds ...Bound) *Txn {
	return t.when(t.boundsCondition(key, "", bounds))
}

// IfFieldNumber is IfNumber for a member of the JSON value of key. An absent member counts as 0.
func (t *Txn) IfFieldNumber(key, field string, bounds ...Bound) *Txn {
	return t.whenField(t.boundsCondition(key, field, bounds))
}

// AddField is Add for a member of the JSON value of key. An absent member counts as 0, but the whole transaction fails with
// api.FailedAbsent if the key or the object that holds the member is absent. The key keeps its TTL, so CounterTTL does not apply.
func (t *Txn) AddField(key, field string, by int64, bounds ...Bound) *Txn {
	return t.then(t.addFieldOp(key, field, by, bounds))
}

// Patch applies a JSON Merge Patch (RFC 7396) to the object in key. patch is encoded by encoding/json; use json.RawMessage for JSON text.
// A member that is null in the patch is removed. The key keeps its TTL and media type. The whole transaction fails with api.FailedAbsent
// if the key is absent, with api.FailedNotJSON if it has no object, and with api.FailedReplacesArray if an object with only numeric names
// would replace an array. A struct must have no zero field that would be encoded, as in Client.Patch.
func (t *Txn) Patch(key string, patch any) *Txn { return t.then(t.patchOp(key, patch)) }

// ElseAddField is AddField in the else branch.
func (t *Txn) ElseAddField(key, field string, by int64, bounds ...Bound) *Txn {
	return t.otherwise(t.addFieldOp(key, field, by, bounds))
}

// ElsePatch is Patch in the else branch.
func (t *Txn) ElsePatch(key string, patch any) *Txn { return t.otherwise(t.patchOp(key, patch)) }

func (t *Txn) whenField(c api.TxnCondition) *Txn {
	t.checkField(string(c.Key), c.Field)
	return t.when(c)
}

func (t *Txn) boundsCondition(key, field string, bounds []Bound) api.TxnCondition {
	limits := addOp(key, 0, bounds)
	switch {
	case limits.TTL != 0:
		t.reject("CounterTTL", key, "does not apply to a condition: give AtLeast, AtMost or both")
	case limits.Min == nil && limits.Max == nil:
		t.reject("the condition on the number", key, "has no bound: give AtLeast, AtMost or both")
	}
	return api.TxnCondition{Test: api.TestBounds, Key: limits.Key, Field: field, Min: limits.Min, Max: limits.Max}
}

func (t *Txn) addFieldOp(key, field string, by int64, bounds []Bound) api.TxnOp {
	t.checkField(key, field)
	op := addOp(key, by, bounds)
	op.Field = field
	if op.TTL != 0 {
		t.reject("CounterTTL", key, "does not apply to a field, whose key keeps its TTL: use Touch")
	}
	return op
}

func (t *Txn) patchOp(key string, patch any) api.TxnOp {
	return api.TxnOp{Kind: api.OpPatch, Key: []byte(key), Value: t.encode(key, patch, encodePatch)}
}

// checkField rejects the fields that a node cannot reject: a request without a field means the whole value.
func (t *Txn) checkField(key, field string) {
	if !isText(field) {
		t.reject("the field", key, `is empty or not UTF-8: want a JSON pointer, such as "/status"`)
	}
}

// isText reports whether a request can carry s as a name: it is not empty, and a JSON string can hold it.
func isText(s string) bool { return s != "" && utf8.ValidString(s) }

// reject makes Transact fail because of an argument of a condition or operation on key. The first error is kept.
func (t *Txn) reject(what, key, detail string) {
	t.err = cmp.Or(t.err, error(&api.InvalidError{Where: what + " for key " + shorten(key), Detail: detail}))
}

// encode returns the JSON of v. If there is none, Transact fails.
func (t *Txn) encode(key string, v any, encode func(any) ([]byte, error)) []byte {
	text, err := encode(v)
	if err != nil {
		t.err = cmp.Or(t.err, fmt.Errorf("key %s: %w", shorten(key), err))
	}
	return text
}

// encodeJSON is json.Marshal without escapes for HTML, which a document would keep. It rejects arguments that json.Marshal would
// turn into something else.
func encodeJSON(v any) ([]byte, error) {
	switch v := v.(type) {
	case []byte:
		return nil, &api.InvalidError{Where: "a []byte", Detail: "would become a string in base64: pass JSON text as json.RawMessage"}
	case string:
		if !utf8.ValidString(v) {
			return nil, &api.InvalidError{Where: "a JSON string", Detail: "must be UTF-8"}
		}
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, nameByteOrderMark(err, v))
	}
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), nil
}
