package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// The limits of filters.
const (
	MaxFilters      = 16      // conditions in where
	MaxFilterValues = 100     // values in Filter.In
	MaxFilterBytes  = 1 << 20 // of the values of all conditions, as JSON text
)

// Filter is one condition of where, in a total, a listing or a query. It has a field and one test: In, Exists, or a range. Its values are
// JSON text, and are compared as in an index.
type Filter struct {
	Field string `json:"field"`          // a JSON Pointer, such as "/state"
	Type  string `json:"type,omitempty"` // as in IndexField

	// In holds if the field equals one of the values. null also finds an absent field.
	In []json.RawMessage `json:"in,omitempty"`
	// Start is inclusive and End is exclusive. One of them may be nil. No range includes null.
	Start json.RawMessage `json:"start,omitempty"`
	End   json.RawMessage `json:"end,omitempty"`
	// Exists holds if the member is present, even as null, or with false if it is absent.
	Exists *bool `json:"exists,omitempty"`
}

var filterMembers = [...]string{"field", "type", "in", "start", "end", "exists"}

// filterEquivalents says what a filter takes in place of the members of a transaction's conditions.
var filterEquivalents = map[string]string{
	"json": `in, such as "in":["paid"]`,
	"min":  "start, which is inclusive",
	"max":  "end, which is exclusive",
}

// nameEquivalent improves the error for a member that only the conditions of transactions have.
func nameEquivalent(err error) error {
	if e, ok := errors.AsType[*strictjson.Error](err); ok && filterEquivalents[path.Base(e.Pointer)] != "" {
		e.Detail = "is for the conditions of transactions; a filter takes " + filterEquivalents[path.Base(e.Pointer)]
	}
	return err
}

// where parses an array of filters.
func (d *decoder) where() (filters []Filter, _ error) {
	size := 0
	err := d.Array(func(i int) error {
		if i >= MaxFilters {
			return d.ErrorAt(fmt.Sprintf("is one condition too many: where has at most %d; join the values of one field with in", MaxFilters))
		}
		var f Filter
		seen, err := d.Object(filterMembers[:], func(name string) error { return d.filterMember(name, &f) })
		if err != nil {
			return nameEquivalent(err)
		}
		filters = append(filters, f)
		size += f.valueBytes()
		if size > MaxFilterBytes {
			return &LimitError{What: "/where", Limit: MaxFilterBytes}
		}
		return d.checkFilter(&f, seen)
	})
	return filters, err
}

func (f *Filter) valueBytes() int {
	size := len(f.Start) + len(f.End)
	for _, value := range f.In {
		size += len(value)
	}
	return size
}

func (d *decoder) filterMember(name string, f *Filter) (err error) {
	switch name {
	case "field":
		f.Field, err = d.wholeText()
	case "type":
		f.Type, err = d.wholeText()
	case "in":
		f.In, err = d.operands(MaxFilterValues, fmt.Sprintf("in has at most %d; use a range, or several requests", MaxFilterValues))
	case "start":
		f.Start, err = d.operand()
	case "end":
		f.End, err = d.operand()
	case "exists":
		f.Exists = new(bool)
		*f.Exists, err = d.Bool()
	}
	return err
}

func (d *decoder) checkFilter(f *Filter, seen strictjson.Members) error {
	switch {
	case !seen.Has("in", "start", "end", "exists"):
		return d.ErrorAt("has no test: give in, exists, or a range with start or end")
	case seen.Has("in") && len(f.In) == 0:
		return d.ErrorAt("is empty, so no record could match: give at least one value", "in")
	}
	oneTest := cmp.Or(d.exclude(seen, "in", "start", "end", "exists"), d.exclude(seen, "exists", "start", "end"))
	return cmp.Or(d.require(seen, "field"), oneTest, d.checkShortForm(f.Field, f.Type))
}

var endsWithType = regexp.MustCompile(`:(text|number|decimal|time|boolean)$`)

// checkShortForm refuses a field that is spelled as in the clients, such as /price:decimal. No record would have a member with that name.
func (d *decoder) checkShortForm(field, typ string) error {
	if typ == "" && endsWithType.MatchString(field) {
		return d.ErrorAt("ends with a type: move that to the member type. If it belongs to the name, give the member type too", "field")
	}
	return nil
}

// operands parses an array of up to limit values, with which a field is compared. rule explains the limit.
func (d *decoder) operands(limit int, rule string) (values []json.RawMessage, _ error) {
	err := d.Array(func(i int) error {
		if i >= limit {
			return d.ErrorAt("is one value too many: " + rule)
		}
		value, err := d.operand()
		values = append(values, value)
		return err
	})
	return values, err
}
