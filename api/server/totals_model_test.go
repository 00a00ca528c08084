package server_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// The model shares no code with the product. A field is nil for null, unfit{}, or a string, a *big.Rat, a time.Time or a bool.
type unfit struct{}

// modelRecord has the JSON text of each member. It is nil if the value is no JSON.
type modelRecord map[string]string

var longText = strings.Repeat("x", 300)

// modelValues has the values of the member that is named like each type. A few do not fit.
var modelValues = map[string][]string{
	"text": {`"a"`, `"\u0061"`, `"b"`, `""`, `"a\u0000"`, `"<é>"`, `"` + longText + `"`, `null`, `7`},
	"number": {
		`0.1`, `0.2`, `-0.0`, `100`, `1e2`, `-19.90`, `9223372036854775807`, `-9223372036854775808`, `99999999999999999`, `1e1000`, `-1e1000`,
		`1e-1000`, `0.30000000000000004`, `null`, `"7"`, `2e1000`,
	},
	"decimal": {`"120.00"`, `"-19.90"`, `35.5`, `"1e2"`, `"0.01"`, `"0"`, `null`, `"12 "`, `"true"`},
	"time": {
		`"2027-03-05T10:00:00Z"`, `"2027-03-05T11:00:00+0100"`, `"2027-03-05 10:00:00.5+01"`, `"1969-03-05T10:00Z"`, `"2027-04-01T00:00:00-07:00"`,
		`null`, `"2027-03-05T10:00:00"`,
	},
	"boolean": {`true`, `false`, `null`, `0`},
}

var (
	modelTypes = slices.Sorted(maps.Keys(modelValues))
	jsonNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$`)
	// plainNumber has no exponent and no zeros at the end of its fraction.
	plainNumber = regexp.MustCompile(`^(0|-?(0\.\d*[1-9]|[1-9]\d*(\.\d*[1-9])?))$`)
)

func modelField(typ, token string) any {
	if token == "" || token == "null" {
		return nil
	}
	var text string
	isText := json.Unmarshal([]byte(token), &text) == nil
	if typ == "decimal" && isText {
		token = text
	}
	switch {
	case typ == "text" && isText:
		return text
	case typ == "boolean" && (token == "true" || token == "false"):
		return token == "true"
	case (typ == "number" || typ == "decimal") && jsonNumber.MatchString(token) && token != "2e1000":
		n, _ := new(big.Rat).SetString(token)
		return n
	case typ == "time":
		for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05-0700", "2006-01-02 15:04:05-07", "2006-01-02T15:04Z07:00"} {
			if at, err := time.Parse(layout, text); err == nil {
				return at
			}
		}
	}
	return unfit{}
}

func (r modelRecord) field(f api.IndexField) any {
	if r == nil {
		return unfit{}
	}
	return modelField(f.Type, r[f.Field[1:]])
}

// compareFields puts null first, and unfit fields last.
func compareFields(a, b any) int {
	rank := func(v any) int {
		return slices.Index([]bool{v == nil, v != nil && v != unfit{}, true}, true)
	}
	if rank(a) != 1 || rank(b) != 1 {
		return rank(a) - rank(b)
	}
	switch x := a.(type) {
	case *big.Rat:
		y, _ := b.(*big.Rat)
		return x.Cmp(y)
	case time.Time:
		y, _ := b.(time.Time)
		return x.Compare(y)
	}
	return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b))
}

// holds also returns whether the field is unfit. The test then neither holds nor fails.
func (r modelRecord) holds(f api.Filter) (holds, isUnfit bool) {
	if f.Exists != nil {
		return (r[f.Field[1:]] != "") == *f.Exists, r == nil
	}
	v := r.field(api.IndexField{Field: f.Field, Type: f.Type})
	order := func(operand json.RawMessage) int { return compareFields(v, modelField(f.Type, string(operand))) }
	if f.In != nil {
		return slices.ContainsFunc(f.In, func(operand json.RawMessage) bool { return order(operand) == 0 }), v == unfit{}
	}
	return v != nil && (f.Start == nil || order(f.Start) >= 0) && (f.End == nil || order(f.End) < 0), v == unfit{}
}

type model struct {
	indexServer
	rng     *rand.Rand
	records map[string]modelRecord
	index   []api.IndexField
}

// selection returns the ascending keys that match, and those of the misfits that might.
func (m *model) selection(where []api.Filter, used []api.IndexField, selected func(key string) bool) (matches, misfits []string) {
	for _, key := range slices.Sorted(maps.Keys(m.records)) {
		r, excluded := m.records[key], !selected(key)
		misfit := slices.ContainsFunc(used, func(f api.IndexField) bool { return r.field(f) == unfit{} })
		for _, f := range where {
			holds, isUnfit := r.holds(f)
			excluded, misfit = excluded || !holds && !isUnfit, misfit || isUnfit
		}
		switch {
		case excluded:
		case misfit:
			misfits = append(misfits, key)
		default:
			matches = append(matches, key)
		}
	}
	return matches, misfits
}

func drawOne[T any](rng *rand.Rand, all []T) T { return all[rng.IntN(len(all))] }

func (m *model) drawField() api.IndexField {
	if m.rng.IntN(2) == 0 && m.index != nil { // so that the index often has all fields
		return drawOne(m.rng, m.index)
	}
	typ := drawOne(m.rng, modelTypes)
	return api.IndexField{Field: "/" + typ, Type: typ}
}

func (m *model) drawFields(most int) (fields []api.IndexField) {
	for range m.rng.IntN(most + 1) {
		fields = append(fields, m.drawField())
	}
	return fields
}

func (m *model) drawOperand(typ string, isBound bool) json.RawMessage {
	for {
		token := drawOne(m.rng, modelValues[typ])
		if v := modelField(typ, token); (v != unfit{}) && (!isBound || v != nil && v != longText) {
			return json.RawMessage(token)
		}
	}
}

func (m *model) drawRange(f api.IndexField) api.Filter {
	r := api.Filter{Field: f.Field, Type: f.Type, Start: m.drawOperand(f.Type, true), End: m.drawOperand(f.Type, true)}
	if compareFields(modelField(f.Type, string(r.Start)), modelField(f.Type, string(r.End))) >= 0 || m.rng.IntN(2) == 0 {
		*drawOne(m.rng, []*json.RawMessage{&r.Start, &r.End}) = nil
	}
	return r
}

func (m *model) drawWhere() (where []api.Filter) {
	for _, f := range m.drawFields(2) {
		where = append(where, drawOne(m.rng, []api.Filter{
			m.drawRange(f),
			{Field: f.Field, Exists: new(m.rng.IntN(2) == 0)},
			{Field: f.Field, Type: f.Type, In: []json.RawMessage{m.drawOperand(f.Type, false), m.drawOperand(f.Type, false)}},
		}))
	}
	return where
}

// drawQuery also returns its selection as conditions.
func (m *model) drawQuery() (q api.IndexQuery, conditions []api.Filter) {
	for _, f := range m.index[:m.rng.IntN(len(m.index)+1)] {
		q.Equal = append(q.Equal, m.drawOperand(f.Type, false))
		conditions = append(conditions, api.Filter{Field: f.Field, Type: f.Type, In: q.Equal[len(q.Equal)-1:]})
	}
	if len(q.Equal) < len(m.index) && m.rng.IntN(3) > 0 {
		r := m.drawRange(m.index[len(q.Equal)])
		q.Start, q.End, conditions = r.Start, r.End, append(conditions, r)
	}
	return q, conditions
}

func (m *model) fill() {
	unfitOneIn := drawOne(m.rng, []int{1, 10, 1 << 30})
	for i := range 120 {
		r, members := modelRecord{}, []string{`"other":[{}]`}
		for _, typ := range modelTypes {
			token := drawOne(m.rng, modelValues[typ])
			if typ == "number" && m.rng.IntN(2) == 0 {
				token = fmt.Sprintf("%d.%de%d", m.rng.Int64()>>m.rng.IntN(64)-1000, m.rng.IntN(1000), m.rng.IntN(9)-4)
			}
			if m.rng.IntN(8) > 0 && (modelField(typ, token) != unfit{} || m.rng.IntN(unfitOneIn) == 0) {
				r[typ], members = token, append(members, fmt.Sprintf("%q:%s", typ, token))
			}
		}
		value := "{" + strings.Join(members, ",") + "}"
		if m.rng.IntN(40) == 0 && m.rng.IntN(unfitOneIn) == 0 {
			r, value = nil, "no JSON"
		}
		key := fmt.Sprintf("%s%03d", drawOne(m.rng, []string{"a/", "a/", "a/", "a/", "a.", "b/"}), i)
		m.records[key] = r
		m.want("operator", "PUT", "/v1/kv/"+key, value, 201, "")
	}
}

// post decodes the response to a request, and returns the text of the request.
func (m *model) post(target string, request, response any) string {
	m.t.Helper()
	body, err := json.Marshal(request)
	if err == nil {
		err = json.Unmarshal(m.want("operator", "POST", target, string(body), 200, ""), response)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return string(body)
}

func (m *model) checkMisfits(request string, got api.Misfits, want []string) {
	m.t.Helper()
	if got.Count != len(want) || len(want) > 0 && !slices.Contains(want, got.Key) {
		m.t.Fatalf("%s has the misfits %+v, want %q", request, got, want)
	}
}

// checkValue compares a value of a result, and its spelling.
func (m *model) checkValue(request, typ string, got json.RawMessage, want any) {
	m.t.Helper()
	_, isNumber := want.(*big.Rat)
	_, isTime := want.(time.Time)
	misspelled := isNumber && !plainNumber.Match(got) || isTime && !strings.HasSuffix(string(got), `Z"`)
	if len(got) == 0 || misspelled || compareFields(modelField(typ, string(got)), want) != 0 {
		m.t.Fatalf("%s has the value %.200s, want %.200v", request, got, fmt.Sprint(want))
	}
}

func (m *model) checkFieldTotal(request string, got api.FieldTotal, f api.IndexField, keys []string) {
	m.t.Helper()
	var values []any
	var least, most, sum any
	exact := new(big.Rat)
	for _, key := range keys {
		if v := m.records[key].field(f); v != nil {
			values = append(values, v)
			least, most = slices.MinFunc(values, compareFields), slices.MaxFunc(values, compareFields)
			if n, ok := v.(*big.Rat); ok {
				sum = exact.Add(exact, n)
			}
		}
	}
	m.checkValue(request, f.Type, got.Min, least)
	m.checkValue(request, f.Type, got.Max, most)
	if hasSum := f.Type == "number" || f.Type == "decimal"; got.Count != int64(len(values)) || hasSum != (got.Sum != nil) {
		m.t.Fatalf("%s has the count %d and the sum %s of %s, want %d values", request, got.Count, got.Sum, f.Field, len(values))
	} else if hasSum {
		m.checkValue(request, f.Type, got.Sum, sum)
	}
}

func (m *model) checkTotal() {
	req := api.TotalsRequest{Where: m.drawWhere(), GroupBy: m.drawFields(2), Of: m.drawFields(2), OnMisfits: api.MisfitsReport}
	where, selected := req.Where, func(key string) bool { return strings.HasPrefix(key, "a/") }
	if m.rng.IntN(2) == 0 {
		q, conditions := m.drawQuery()
		req.Index, req.Equal, req.Start, req.End = "x", q.Equal, q.Start, q.End
		where = slices.Concat(where, conditions)
	} else {
		req.Prefix = drawOne(m.rng, []string{"", "a", "a/"})
		req.StartKey, req.EndKey = drawOne(m.rng, []string{"", "a/010"}), drawOne(m.rng, []string{"", "a/110"})
		selected = func(key string) bool {
			return strings.HasPrefix(key, req.Prefix) && key >= req.StartKey && key < cmp.Or(req.EndKey, "z")
		}
	}
	var got api.Totals
	request := m.post(api.PathTotals, req, &got)
	keys, misfits := m.selection(where, slices.Concat(req.GroupBy, req.Of), selected)
	m.checkMisfits(request, got.Misfits, misfits)
	if len(misfits) > 0 {
		m.want("operator", "POST", api.PathTotals, strings.Replace(request, `"report"`, `"fail"`, 1), 409, `"code":"misfits"`)
	}
	order := m.orderBy(req.GroupBy)
	slices.SortStableFunc(keys, order)
	for _, g := range got.Groups {
		n := len(slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return order(key, keys[0]) != 0 }))
		if g.Count != int64(n) || n == 0 && len(req.GroupBy) > 0 || len(g.By) != len(req.GroupBy) || len(g.Of) != len(req.Of) {
			m.t.Fatalf("%s has the group %s with %d records, want %d", request, g.By, g.Count, n)
		}
		for i, f := range req.GroupBy {
			m.checkValue(request, f.Type, g.By[i], m.records[keys[0]].field(f))
		}
		for i, f := range req.Of {
			m.checkFieldTotal(request, g.Of[i], f, keys[:n])
		}
		keys = keys[n:]
	}
	if len(keys) > 0 || len(req.GroupBy) == 0 && len(got.Groups) != 1 {
		m.t.Fatalf("%s has %d groups, and lacks %q", request, len(got.Groups), keys)
	}
}

func (m *model) orderBy(fields []api.IndexField) func(a, b string) int {
	return func(a, b string) (order int) {
		for _, f := range fields {
			order = cmp.Or(order, compareFields(m.records[a].field(f), m.records[b].field(f)))
		}
		return order
	}
}

// checkPages compares all pages of a listing or of a query.
func (m *model) checkPages() {
	q, conditions := m.drawQuery()
	q.Where, q.Reverse, q.KeysOnly, q.Limit = m.drawWhere(), m.rng.IntN(2) == 0, m.rng.IntN(2) == 0, 1+m.rng.IntN(60)
	l := api.ListRequest{Prefix: "a/", Where: q.Where, Reverse: q.Reverse, KeysOnly: q.KeysOnly, Limit: q.Limit}
	l.Consistency = drawOne(m.rng, []api.Consistency{api.Linearizable, api.Snapshot})
	target, request, order := queryTarget("x"), any(&q), m.index
	if m.rng.IntN(2) == 0 {
		target, request, order, conditions = api.PathList, &l, nil, nil
	}
	var got []string
	var reported api.Misfits
	var first string
	for more := true; more; more = q.Cursor != "" {
		var page api.QueryPage
		first = cmp.Or(first, m.post(target, request, &page))
		for _, item := range page.Items {
			got = append(got, string(item.Key))
		}
		reported.Add(page.Misfits)
		q, l.Cursor = api.IndexQuery{Where: q.Where, Limit: q.Limit, Cursor: page.NextCursor}, page.NextCursor
	}
	want, misfits := m.selection(slices.Concat(q.Where, conditions), nil, func(key string) bool { return strings.HasPrefix(key, "a/") })
	slices.SortStableFunc(want, m.orderBy(order))
	if l.Reverse {
		slices.Reverse(want)
	}
	if !slices.Equal(got, want) {
		m.t.Fatalf("%s %s returns %q, want %q", target, first, got, want)
	}
	m.checkMisfits(first, reported, misfits)
}

// TestTotalsAndFiltersAgainstAModel compares totals, listings and queries of a node with plain Go and exact fractions.
func TestTotalsAndFiltersAgainstAModel(t *testing.T) {
	for run := range seed.Series(t, tier.Pick(4, 24)) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			testnet.Virtual(t, func(t *testing.T) {
				m := &model{rng: seed.New(run, "totals"), records: map[string]modelRecord{}}
				node := startNode(t, cluster.Config{Partitions: drawOne(m.rng, []int{1, 4, 128})})
				m.groupServer = groupServer{Server: nodeServer(t, knowsOperator(), node, nil, withTokensOfAllKinds()), t: t}
				m.index = append(m.drawFields(3), m.drawField())
				definition, _ := json.Marshal(api.Index{Prefix: "a/", Fields: m.index})
				m.create("x", string(definition))
				m.fill()
				for range 150 {
					m.checkTotal()
					m.checkPages()
				}
			})
		})
	}
}
