package querycheck

import (
	"cmp"
	"encoding/json"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Item is a record. Its Value is empty in the answer to a query for keys only.
type Item struct{ Key, Value string }

// class is the first criterion of the order of fields.
type class int

const (
	null class = iota
	fitting
	unfit
)

// field is the value of an indexed field. Numbers, decimals and booleans are exact rationals.
type field struct {
	class   class
	text    string
	number  *big.Rat
	instant time.Time
}

func compareFields(a, b field) int {
	switch {
	case a.class != b.class:
		return cmp.Compare(a.class, b.class)
	case a.number != nil:
		return a.number.Cmp(b.number)
	}
	return cmp.Or(strings.Compare(a.text, b.text), a.instant.Compare(b.instant))
}

var jsonNumber = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// parseField takes a JSON value, or nil for an absent one.
func parseField(kind string, value json.RawMessage) field {
	decoder := json.NewDecoder(strings.NewReader(string(value)))
	decoder.UseNumber()
	var decoded any
	_ = decoder.Decode(&decoded) // an absent value stays nil
	switch v := decoded.(type) {
	case nil:
		return field{}
	case json.Number:
		if kind == "number" || kind == "decimal" {
			return parseNumber(string(v))
		}
	case bool:
		if kind == "boolean" {
			return field{class: fitting, number: big.NewRat(map[bool]int64{true: 1}[v], 1)}
		}
	case string:
		switch kind {
		case "text", "":
			return field{class: fitting, text: v}
		case "decimal":
			return parseNumber(v)
		case "time":
			return parseTime(v)
		}
	}
	return field{class: unfit}
}

func parseNumber(text string) field {
	if n, ok := new(big.Rat).SetString(text); ok && jsonNumber.MatchString(text) {
		return field{class: fitting, number: n}
	}
	return field{class: unfit}
}

func parseTime(text string) field {
	for _, clock := range []string{"T15:04:05", "T15:04", " 15:04:05", " 15:04"} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07"} {
			if t, err := time.Parse(time.DateOnly+clock+zone, text); err == nil {
				return field{class: fitting, instant: t}
			}
		}
	}
	return field{class: unfit}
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
	isJSON := json.Unmarshal([]byte(it.Value), &members) == nil
	p := &place{key: it.Key}
	for _, f := range x.Fields {
		value := field{class: unfit}
		if isJSON {
			value = parseField(f.Type, members[strings.TrimPrefix(f.Field, "/")])
		}
		p.fields = append(p.fields, value)
		p.misfit = p.misfit || value.class == unfit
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
		f := parseField(x.Fields[i].Type, value)
		valid = valid && f.class != unfit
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
	return s.start.class == fitting && s.end.class == fitting && compareFields(s.start, s.end) > 0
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
	case s.start.class == null && s.end.class == null:
		return true
	}
	next := p.fields[n]
	return next.class == fitting && compareFields(next, s.start) >= 0 && (s.end.class == null || compareFields(next, s.end) < 0)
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
