package querycheck

import (
	"cmp"
	"encoding/json"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Item is a record. Its Value is empty in the answer to a query for keys only.
type Item struct{ Key, Value string }

// field is the value of an indexed field. Numbers and booleans are exact rationals.
type field struct {
	present bool // false for null
	text    string
	number  *big.Rat
	instant time.Time
}

func compareFields(a, b field) int {
	switch {
	case !a.present && !b.present:
		return 0
	case !a.present:
		return -1
	case !b.present:
		return 1
	case a.number != nil:
		return a.number.Cmp(b.number)
	}
	return cmp.Or(strings.Compare(a.text, b.text), a.instant.Compare(b.instant))
}

// parseField returns null, and false, for a value that does not fit the type.
func parseField(kind string, value json.RawMessage) (_ field, fits bool) {
	decoder := json.NewDecoder(strings.NewReader(string(value)))
	decoder.UseNumber()
	var decoded any
	_ = decoder.Decode(&decoded) // an absent value stays nil
	switch v := decoded.(type) {
	case nil:
		return field{}, true
	case json.Number:
		if n, ok := new(big.Rat).SetString(string(v)); ok && kind == "number" {
			return field{present: true, number: n}, true
		}
	case bool:
		if kind == "boolean" {
			return field{present: true, number: big.NewRat(map[bool]int64{true: 1}[v], 1)}, true
		}
	case string:
		if kind == "text" || kind == "" {
			return field{present: true, text: v}, true
		}
		if t, err := time.Parse(time.RFC3339Nano, v); err == nil && kind == "time" {
			return field{present: true, instant: t}, true
		}
	}
	return field{}, false
}

// place is where a record is in an index.
type place struct {
	key    string
	fields []field
	misfit bool
}

// placeOf takes values that are JSON objects or no JSON at all, and fields that name their members.
func placeOf(x *api.Index, it Item) *place {
	var members map[string]json.RawMessage
	p := &place{key: it.Key, misfit: json.Unmarshal([]byte(it.Value), &members) != nil}
	for _, f := range x.Fields {
		value, fits := parseField(f.Type, members[strings.TrimPrefix(f.Field, "/")])
		p.fields = append(p.fields, value)
		p.misfit = p.misfit || !fits
	}
	return p
}

// selection is a query of an index with a certain definition.
type selection struct {
	prefix           string
	equal            []field
	start, end       field // null stands for no bound
	misfits, reverse bool
}

// newSelection returns false if the definition must refuse the query.
func newSelection(x *api.Index, q *api.IndexQuery) (_ *selection, valid bool) {
	s := &selection{prefix: x.Prefix, misfits: q.Misfits, reverse: q.Reverse}
	valid = true
	parse := func(i int, value json.RawMessage) field {
		if i >= len(x.Fields) {
			valid = valid && value == nil
			return field{}
		}
		f, fits := parseField(x.Fields[i].Type, value)
		valid = valid && fits
		return f
	}
	for i, value := range q.Equal {
		s.equal = append(s.equal, parse(i, value))
	}
	s.start = parse(len(q.Equal), q.Start)
	s.end = parse(len(q.Equal), q.End)
	return s, valid
}

// isInverted reports whether the start is above the end. Nodes refuse such a query, but those of 0.9.0 answer it with no records.
func (s *selection) isInverted() bool {
	return s.start.present && s.end.present && compareFields(s.start, s.end) > 0
}

func (s *selection) matches(p *place) bool {
	n := len(s.equal)
	switch {
	case !strings.HasPrefix(p.key, s.prefix):
		return false
	case s.misfits:
		return p.misfit
	case slices.CompareFunc(p.fields[:n], s.equal, compareFields) != 0:
		return false
	case !s.start.present && !s.end.present:
		return true
	}
	next := p.fields[n]
	return next.present && compareFields(next, s.start) >= 0 && (!s.end.present || compareFields(next, s.end) < 0)
}

// compare orders places as the pages of the query must.
func (s *selection) compare(a, b *place) int {
	if s.reverse {
		a, b = b, a
	}
	if s.misfits {
		return strings.Compare(a.key, b.key)
	}
	return cmp.Or(slices.CompareFunc(a.fields, b.fields, compareFields), strings.Compare(a.key, b.key))
}

// Select returns what all pages of a query must have while the records do not change. The query must fit the definition.
func Select(x api.Index, q api.IndexQuery, records []Item) []Item {
	s, valid := newSelection(&x, &q)
	if !valid {
		panic("the query does not fit the index " + x.Name)
	}
	var selected []Item
	places := map[string]*place{}
	for _, it := range records {
		if places[it.Key] = placeOf(&x, it); s.matches(places[it.Key]) {
			selected = append(selected, it)
		}
	}
	slices.SortFunc(selected, func(a, b Item) int { return s.compare(places[a.Key], places[b.Key]) })
	return selected
}
