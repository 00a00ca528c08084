package client

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// Filter is a condition on one field of a record, for the Where of a listing, a query or a total. In, Between, Exists and Absent make one.
//
// A field is a JSON Pointer, such as "/state", and may end in a type, as "/price:decimal" does. Without one it takes the type of the
// values: text for a string, number for any number of Go and a json.Number, time for a time.Time, and boolean for a bool. Values are
// encoded as in QueryOptions. The call that gets an invalid Filter returns ErrInvalid.
type Filter struct {
	field      string
	in         []any
	start, end any
	exists     *bool
}

// In holds if the field equals one of 1 to 100 values. nil selects the records in which the field is absent or null.
func In(field string, values ...any) Filter { return Filter{field: field, in: slices.Clone(values)} }

// Between holds if the field is at least start and below end. One of them may be nil, for no bound. It never holds for a field that is
// absent or null.
func Between(field string, start, end any) Filter {
	return Filter{field: field, start: start, end: end}
}

// Exists holds if the record has the field, even as null.
func Exists(field string) Filter { return Filter{field: field, exists: new(true)} }

// Absent holds if the record lacks the field.
func Absent(field string) Filter { return Filter{field: field, exists: new(false)} }

// encodeFilters returns filters as nodes take them, and checks the option that goes with them. Error: ErrInvalid.
func encodeFilters(filters []Filter, on api.OnMisfits) (encoded []api.Filter, _ error) {
	if on != "" && on != api.MisfitsFail && on != api.MisfitsReport {
		return nil, &api.InvalidError{Where: "OnMisfits", Detail: fmt.Sprintf("is %.40q: give api.MisfitsFail or api.MisfitsReport", on)}
	}
	for i, f := range filters {
		wire, err := f.encode(fmt.Sprintf("Where[%d]", i))
		if err != nil {
			return nil, err
		}
		encoded = append(encoded, wire)
	}
	return encoded, nil
}

func (f *Filter) encode(where string) (api.Filter, error) {
	field, err := parseField(where, f.field, "")
	if err != nil {
		return api.Filter{}, err
	}
	if len(f.in) == 0 && f.start == nil && f.end == nil && f.exists == nil {
		const detail = "has no test for the field %q: give In at least one value, or Between at least one bound"
		return api.Filter{}, &api.InvalidError{Where: where, Detail: fmt.Sprintf(detail, f.field)}
	}
	values := filterValues{where: fmt.Sprintf("a value for %s in %s", field.Pointer, where), declared: field.Type}
	wire := api.Filter{Field: field.Pointer, Exists: f.exists}
	for _, v := range f.in {
		wire.In = append(wire.In, values.encode(v))
	}
	if f.start != nil {
		wire.Start = values.encode(f.start)
	}
	if f.end != nil {
		wire.End = values.encode(f.end)
	}
	wire.Type = string(cmp.Or(values.declared, values.inferred))
	return wire, values.err
}

// filterValues encodes the values of one filter, and finds their type.
type filterValues struct {
	where    string          // names any of them
	declared fieldindex.Type // that of the field; "" if it has none
	inferred fieldindex.Type // that of the values so far, if the field has none
	err      error           // the first one
}

func (f *filterValues) encode(v any) json.RawMessage {
	text, err := encodeOperand(f.where, v)
	if err == nil && string(text) != "null" {
		err = f.checkType(v, text)
	}
	f.err = cmp.Or(f.err, err)
	return text
}

// checkType compares the type of a value with that of the field, or of the earlier values. Nodes check the rest: they see only text.
func (f *filterValues) checkType(v any, text []byte) error {
	var detail string
	switch own := typeOf(v, text); {
	case text[0] == '[' || text[0] == '{':
		detail = "is an array or an object, but a filter compares single values: pass each element of a list to In as an argument"
	case own == fieldindex.Time && f.declared != "" && f.declared != own:
		detail = fmt.Sprintf("is a time.Time, but the field has the type %s: give it the type time", f.declared)
	case f.declared != "":
		return nil
	case own == "":
		detail = fmt.Sprintf("is a %T, which does not say how to compare: add a type to the field, such as :text, :decimal or :time", v)
	case f.inferred != "" && f.inferred != own:
		detail = fmt.Sprintf("has the type %s, but another has the type %s: give values of one type", own, f.inferred)
	default:
		f.inferred = own
		return nil
	}
	return &api.InvalidError{Where: f.where, Detail: detail}
}

// typeOf returns the type of a single value whose JSON is text. It is "" for a value that only its encoder turns into a string: a decimal
// or a date of some library would be in the wrong order as a text.
func typeOf(v any, text []byte) fieldindex.Type {
	_, isTime := asTime(v)
	switch {
	case isTime:
		return fieldindex.Time
	case text[0] == 't' || text[0] == 'f':
		return fieldindex.Boolean
	case text[0] != '"':
		return fieldindex.Number
	case reflect.Indirect(reflect.ValueOf(v)).Kind() == reflect.String:
		return fieldindex.Text
	}
	return ""
}

// parseField parses the short form of a field. where names it in errors. Error: *api.InvalidError.
func parseField(where, short string, usual fieldindex.Type) (fieldindex.Field, error) {
	if err := checkPointerText(where, short); err != nil {
		return fieldindex.Field{}, err
	}
	field, err := fieldindex.ParseField(short, usual)
	return field, asInvalid(err)
}

// checkPointerText refuses a pointer that encoding/json would turn into another one.
func checkPointerText(where, pointer string) error {
	if !utf8.ValidString(pointer) {
		return &api.InvalidError{Where: where, Detail: `is not UTF-8: want a JSON pointer, such as "/status"`}
	}
	return nil
}

// asInvalid turns a *fieldindex.InputError into an *api.InvalidError.
func asInvalid(err error) error {
	if e, ok := errors.AsType[*fieldindex.InputError](err); ok {
		return &api.InvalidError{Where: e.Where, Detail: e.Detail}
	}
	return err
}

// explainOldNode adds the remedy to the refusal of a node that is older than totals and filters. That error then matches
// ErrUpgradePending, as the refusal of a newer node in the same cluster does.
func explainOldNode(err error) error {
	unknown := errors.Is(err, ErrNoRoute) || errors.Is(err, ErrMethod) || isRefusedAt(err, "/where") || isRefusedAt(err, "/on_misfits")
	if failed, ok := errors.AsType[*Error](err); ok && unknown {
		failed.Err = fmt.Errorf("%w: totals and filters need a release after 0.9.0 on all nodes (%w)", ErrUpgradePending, failed.Err)
	}
	return err
}
