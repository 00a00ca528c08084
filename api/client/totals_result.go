package client

import (
	"cmp"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// Totals is the result of Client.Totals. The type of a field decides that of its values: a string for text, a json.Number for a number or
// a decimal, a time.Time in UTC for a time, and a bool for a boolean. Null is nil.
type Totals struct {
	// Groups sort by their values, as in an index. Without GroupBy there is exactly one, even if it is empty.
	Groups []TotalsGroup
	// Scanned is the number of records in the selected range, before Where.
	Scanned int64
	// Misfits are the records that the groups lack although they might match. It is set only with api.MisfitsReport.
	Misfits api.Misfits
}

// TotalsGroup is the records that have the same values in the fields of GroupBy.
type TotalsGroup struct {
	By    []any // one value for each field of GroupBy; nil for the records in which it is absent or null
	Count int64
	Of    []FieldTotal // one for each field of Of
}

// FieldTotal is the total of one field in one group.
type FieldTotal struct {
	// Count is the number of values that are not null. It is 0 for a misspelled field. Then Sum is "", and Min and Max are nil.
	Count int64
	// Sum is exact, and has no exponent. It is "" unless the field is a number or a decimal.
	Sum      json.Number
	Min, Max any
}

var errTotalsShape = errors.New("the groups do not match the request")

// decodeGroups converts the groups in the response to r.
func decodeGroups(r *api.TotalsRequest, wire []api.TotalsGroup) (_ []TotalsGroup, err error) {
	if len(r.GroupBy) == 0 && len(wire) != 1 {
		return nil, errTotalsShape
	}
	value := func(f api.IndexField, text json.RawMessage) any {
		v, invalid := decodeValue(fieldindex.Type(f.Type), text)
		err = cmp.Or(err, invalid)
		return v
	}
	groups := make([]TotalsGroup, len(wire))
	for i, w := range wire {
		if len(w.By) != len(r.GroupBy) || len(w.Of) != len(r.Of) {
			return nil, errTotalsShape
		}
		g := &groups[i]
		g.Count = w.Count
		for j, f := range r.GroupBy {
			g.By = append(g.By, value(f, w.By[j]))
		}
		for j, f := range r.Of {
			of := w.Of[j]
			sum, _ := value(f, of.Sum).(json.Number)
			g.Of = append(g.Of, FieldTotal{Count: of.Count, Sum: sum, Min: value(f, of.Min), Max: value(f, of.Max)})
		}
	}
	return groups, err
}

func decodeValue(t fieldindex.Type, text json.RawMessage) (any, error) {
	switch {
	case text == nil || string(text) == "null":
		return nil, nil
	case t.IsNumeric():
		return unmarshal[json.Number](text)
	case t == fieldindex.Boolean:
		return unmarshal[bool](text)
	case t == fieldindex.Time:
		return decodeTime(strings.Trim(string(text), `"`))
	}
	return unmarshal[string](text)
}

// decodeTime parses a time in UTC. Its year may be -1 or 10000, which time.Parse refuses: a record may have 9999-12-31T23:00:00-05:00.
func decodeTime(text string) (time.Time, error) {
	yearEnd := max(strings.IndexByte(text, 'T')-len("-01-01"), 0)
	year, yearErr := strconv.Atoi(text[:yearEnd])
	const leapYear = 2000
	t, err := time.Parse(time.RFC3339, strconv.Itoa(leapYear)+text[yearEnd:])
	return t.AddDate(year-leapYear, 0, 0), cmp.Or(yearErr, err)
}
