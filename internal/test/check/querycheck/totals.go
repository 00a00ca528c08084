package querycheck

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
)

// Total is a total with its answer. It is a sortedmap.Summary, so that package finds a point in time at which the whole answer is true.
// It is not safe for concurrent use.
type Total struct {
	Request api.TotalsRequest // all its fields have a type
	Index   api.Index         // the one that Request names, if any
	Answer  api.Totals
	// Refused says that the total has failed for its misfits. Answer then has only those.
	Refused bool
	// Unscanned says that the total has also scanned records of other histories, which its filter excludes.
	Unscanned bool

	verdicts map[string]bool // by the records, because a search meets the same ones many times
}

func (t *Total) String() string {
	request, _ := json.Marshal(t.Request)
	answer, _ := json.Marshal(t.Answer)
	return fmt.Sprintf("the total %s is %s, refused: %t", request, answer, t.Refused)
}

// Describes reports whether the answer is right for some records.
func (t *Total) Describes(records []sortedmap.Item) bool {
	state := fmt.Sprint(records)
	if _, known := t.verdicts[state]; !known {
		if t.verdicts == nil {
			t.verdicts = map[string]bool{}
		}
		t.verdicts[state] = t.judge(records)
	}
	return t.verdicts[state]
}

func (t *Total) judge(records []sortedmap.Item) bool {
	want, misfits := t.compute(records)
	got := t.Answer
	switch {
	case got.Misfits.Count != len(misfits), len(misfits) > 0 && !slices.Contains(misfits, got.Misfits.Key):
		return false
	case t.Refused != (len(misfits) > 0 && t.Request.OnMisfits != api.MisfitsReport):
		return false
	case t.Refused:
		return true
	}
	return (t.Unscanned || got.Scanned == want.Scanned) && slices.EqualFunc(got.Groups, want.Groups, equalGroups)
}

// equalGroups takes a value that is absent for null.
func equalGroups(a, b api.TotalsGroup) bool {
	equal := func(a, b json.RawMessage) bool { return cmp.Or(string(a), "null") == cmp.Or(string(b), "null") }
	return a.Count == b.Count && slices.EqualFunc(a.By, b.By, equal) && slices.EqualFunc(a.Of, b.Of, func(a, b api.FieldTotal) bool {
		return a.Count == b.Count && equal(a.Sum, b.Sum) && equal(a.Min, b.Min) && equal(a.Max, b.Max)
	})
}

// match is how a record stands to some conditions. The highest of their matches is that of all.
type match int

const (
	matching match = iota
	doubtful       // a field is unfit
	excluded
)

// compute returns the total of some records, and the keys of the misfits that might match.
func (t *Total) compute(records []sortedmap.Item) (total api.Totals, misfits []string) {
	r := &t.Request
	used := api.Index{Fields: slices.Concat(r.GroupBy, r.Of)}
	var rows [][]field
	for _, record := range records {
		it := Item(record)
		selected, row := t.selects(it), placeOf(&used, it)
		if selected == matching {
			total.Scanned++
		}
		switch m := max(selected, matchOf(r.Where, it)); {
		case m == excluded:
		case m == doubtful || row.misfit:
			misfits = append(misfits, it.Key)
		default:
			rows = append(rows, row.fields)
		}
	}
	compare := func(a, b []field) int {
		return slices.CompareFunc(a[:len(r.GroupBy)], b[:len(r.GroupBy)], compareFields)
	}
	slices.SortFunc(rows, compare)
	for len(rows) > 0 || len(r.GroupBy)+len(total.Groups) == 0 {
		n := 0
		for n < len(rows) && compare(rows[0], rows[n]) == 0 {
			n++
		}
		total.Groups = append(total.Groups, groupOf(r, rows[:n]))
		rows = rows[n:]
	}
	return total, misfits
}

// selects matches a record against the keys of the request, or against its range of the index.
func (t *Total) selects(it Item) match {
	r := &t.Request
	if !strings.HasPrefix(it.Key, r.Prefix+t.Index.Prefix) || it.Key < r.StartKey || r.EndKey != "" && it.Key >= r.EndKey {
		return excluded
	}
	var where []api.Filter
	for i, f := range t.Index.Fields {
		switch {
		case i < len(r.Equal):
			where = append(where, api.Filter{Field: f.Field, Type: f.Type, In: r.Equal[i : i+1]})
		case i == len(r.Equal) && (r.Start != nil || r.End != nil):
			where = append(where, api.Filter{Field: f.Field, Type: f.Type, Start: r.Start, End: r.End})
		}
	}
	return matchOf(where, it)
}

func matchOf(where []api.Filter, it Item) (m match) {
	var members map[string]json.RawMessage
	if len(where) > 0 && json.Unmarshal([]byte(it.Value), &members) != nil {
		return doubtful
	}
	for _, f := range where {
		m = max(m, matchOfMember(&f, members[strings.TrimPrefix(f.Field, "/")]))
	}
	return m
}

// matchOfMember takes nil for an absent member.
func matchOfMember(f *api.Filter, member json.RawMessage) match {
	value := parseField(f.Type, member)
	compare := func(operand json.RawMessage) int { return compareFields(value, parseField(f.Type, operand)) }
	var holds bool
	switch {
	case f.Exists != nil:
		holds = *f.Exists == (member != nil)
	case value.class == unfit:
		return doubtful
	case f.In != nil:
		holds = slices.ContainsFunc(f.In, func(operand json.RawMessage) bool { return compare(operand) == 0 })
	default:
		holds = value.class == fitting && compare(f.Start) >= 0 && (f.End == nil || compare(f.End) < 0)
	}
	if holds {
		return matching
	}
	return excluded
}

// groupOf totals the rows of one group. Each has the fields of GroupBy, and then those of Of.
func groupOf(r *api.TotalsRequest, rows [][]field) api.TotalsGroup {
	g := api.TotalsGroup{Count: int64(len(rows))}
	for i, f := range r.GroupBy {
		g.By = append(g.By, rows[0][i].json(f.Type))
	}
	for i, f := range r.Of {
		var values []field
		for _, row := range rows {
			if value := row[len(r.GroupBy)+i]; value.class == fitting {
				values = append(values, value)
			}
		}
		g.Of = append(g.Of, totalOf(f.Type, values))
	}
	return g
}

func totalOf(kind string, values []field) (t api.FieldTotal) {
	if len(values) == 0 {
		return t
	}
	t.Count = int64(len(values))
	t.Min = slices.MinFunc(values, compareFields).json(kind)
	t.Max = slices.MaxFunc(values, compareFields).json(kind)
	if kind == "number" || kind == "decimal" {
		sum := field{class: fitting, number: new(big.Rat)}
		for _, value := range values {
			sum.number.Add(sum.number, value.number)
		}
		t.Sum = sum.json(kind)
	}
	return t
}

// json returns a value as totals spell it.
func (f field) json(kind string) json.RawMessage {
	var value any
	switch {
	case f.class == null:
	case kind == "boolean":
		value = f.number.Sign() > 0
	case f.number != nil:
		digits, _ := f.number.FloatPrec()
		value = json.Number(f.number.FloatString(digits))
	case kind == "time":
		value = f.instant.UTC().Format(time.RFC3339Nano)
	default:
		value = f.text
	}
	text, _ := json.Marshal(value)
	return text
}
