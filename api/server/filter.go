package server

import (
	"cmp"
	"encoding/json"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/totals"
)

// This file has what totals, listings and queries share: their fields, their filter and their misfits.

// typedField returns a field with the usual type if it has none.
func typedField(pointer, typ string, usual fieldindex.Type) fieldindex.Field {
	return fieldindex.Field{Pointer: pointer, Type: cmp.Or(fieldindex.Type(typ), usual)}
}

func rawValues(values []json.RawMessage) (raw [][]byte) {
	for _, v := range values {
		raw = append(raw, v)
	}
	return raw
}

func conditions(where []api.Filter) []totals.Condition {
	return convert(where, func(f *api.Filter) totals.Condition {
		field := typedField(f.Field, f.Type, fieldindex.Text)
		return totals.Condition{Field: field, In: rawValues(f.In), Start: f.Start, End: f.End, Exists: f.Exists}
	})
}

// pageFilter checks the where and on_misfits of a listing or a query. It returns nil if there is no condition.
func pageFilter(where []api.Filter, onMisfits api.OnMisfits, level feature.Level) (plan *totals.Plan, err error) {
	if (len(where) > 0 || onMisfits != "") && level < feature.Totals {
		return nil, errUpgradePending
	}
	if len(where) > 0 {
		plan, err = totals.NewPlan(totals.Spec{Where: conditions(where)})
	}
	return plan, indexError(err)
}

// otherFilter says what is wrong with a cursor whose filter differs from that of its request.
const otherFilter = "belongs to a request with another where; send the same where again, or begin again without the cursor"

// judgeMisfits returns the misfits for a response, or an *api.MisfitsError if there are any and the request should then fail.
func judgeMisfits(found fieldindex.Misfits, onMisfits api.OnMisfits) (api.Misfits, error) {
	m := api.Misfits{Count: found.Count, Key: string(found.Key)}
	if m.Count > 0 && onMisfits == api.MisfitsFail {
		return api.Misfits{}, &api.MisfitsError{Misfits: m}
	}
	return m, nil
}

// appendMisfits appends a comma and the member misfits, unless there are none.
func appendMisfits(dst []byte, m api.Misfits) []byte {
	if m.Count == 0 {
		return dst
	}
	text, _ := m.MarshalJSON() // it has only a number and a string
	return append(append(dst, `,"misfits":`...), text...)
}
