package client

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"time"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api"
)

func asTime(v any) (time.Time, bool) {
	if p, ok := v.(*time.Time); ok && p != nil {
		return *p, true
	}
	t, ok := v.(time.Time)
	return t, ok
}

// encodeOperand returns the JSON of a value with which a field is compared. where names it in errors.
func encodeOperand(where string, v any) ([]byte, error) {
	if detail := distortion(reflect.ValueOf(v)); detail != "" {
		return nil, &api.InvalidError{Where: where, Detail: detail}
	}
	text, err := encodeJSON(v)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", where, err)
	}
	return text, nil
}

// distortion says why encoding/json would turn v into another value without an error. It returns "" if it would not.
func distortion(v reflect.Value) string {
	switch kind := v.Kind(); {
	case kind == reflect.Invalid:
		return ""
	case (kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map) && v.IsNil():
		return fmt.Sprintf("is a nil %s: give a value, or an untyped nil, which is null in Equal and no bound in Start and End", v.Type())
	case v.Type().Implements(reflect.TypeFor[json.Marshaler]()), v.Type().Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return ""
	case kind == reflect.Pointer:
		return distortion(v.Elem())
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return "consists of bytes, which would become a string in base64: give a string, or JSON text as json.RawMessage"
	case kind == reflect.String && !utf8.ValidString(v.String()):
		return "is not UTF-8, so no JSON string equals it"
	case v.Type() == reflect.TypeFor[json.Number]() && v.Len() == 0:
		return "is an empty json.Number, which would become 0"
	}
	return ""
}
