package api

import (
	"cmp"
	"strconv"

	"github.com/ringkv/ringkv/api/internal/strictjson"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// appendBounds appends the members min and max, each after a comma, unless they are nil.
func appendBounds(dst []byte, least, most *int64) []byte {
	if least != nil {
		dst = strconv.AppendInt(append(dst, `,"min":`...), *least, 10)
	}
	if most != nil {
		dst = strconv.AppendInt(append(dst, `,"max":`...), *most, 10)
	}
	return dst
}

// field parses a JSON pointer.
func (d *decoder) field() (string, error) {
	text, err := d.Text()
	if err != nil {
		return "", err
	}
	pointer := text.Bytes()
	if err := jsondoc.CheckPointer(pointer); err != nil {
		return "", d.ErrorAt("is invalid: " + err.Error())
	}
	d.bytes += int64(len(pointer))
	return string(pointer), nil
}

// checkJSON checks the member json. value is nil if the transaction is too large, which is reported later.
func (d *decoder) checkJSON(value []byte, check func([]byte) error) error {
	if value == nil {
		return nil
	}
	if err := check(value); err != nil {
		return d.ErrorAt("is invalid: "+err.Error(), "json")
	}
	return nil
}

// checkPatch checks that a patch has a JSON Merge Patch.
func (d *decoder) checkPatch(op *TxnOp, seen strictjson.Members) error {
	if seen.Has("value", "value_b64") {
		return d.ErrorAt(`does not apply to op "patch": give the patch as json, such as "json":{"status":"paid"}`, valueMember(seen))
	}
	op.ContentType = "" // the key keeps its own
	return cmp.Or(d.require(seen, "json"), d.checkJSON(op.Value, jsondoc.CheckPatch))
}

// checkContentTest checks a condition on a key that has one of field, json, min and max.
func (d *decoder) checkContentTest(c *TxnCondition, seen strictjson.Members) error {
	switch {
	case seen.Has("content_type"):
		return d.ErrorAt("needs a condition of its own, without field, json, min and max", "content_type")
	case seen.Has("field") && seen.Has("value", "value_b64"):
		return d.ErrorAt(`compares a whole value: compare a field with json, such as "json":"new"`, valueMember(seen))
	case seen.Has("json") && !seen.Has("field"):
		return d.ErrorAt(`needs a field, such as "field":"/status"; compare a whole value with value`, "json")
	case seen.Has("min", "max"):
		if c.Min != nil && c.Max != nil && *c.Min > *c.Max {
			return d.ErrorAt("must not be above max", "min")
		}
		others := []string{"version", "exists", "value", "value_b64", "json"}
		return cmp.Or(d.exclude(seen, "min", others...), d.exclude(seen, "max", others...))
	case seen.Has("version"):
		return d.ErrorAt("applies to a whole key, not to a field", "version")
	case !seen.Has("json", "exists"):
		return d.ErrorAt("must test the field with json, exists, min or max")
	}
	return cmp.Or(d.exclude(seen, "json", "exists"), d.checkJSON(c.Value, jsondoc.CheckScalar))
}
