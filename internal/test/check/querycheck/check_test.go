package querycheck

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/serial"
)

func indexBy(field, kind string) api.Index {
	return api.Index{Name: "x", Prefix: "r/", Fields: []api.IndexField{{Field: field, Type: kind}}}
}

// scene is a history with an index by /n, and the records r/a, r/b and r/c, whose fields are 10, 20 and 30.
type scene struct {
	*History
	clock   time.Duration
	a, b, c Item
	writes  int
}

func newScene() *scene {
	s := &scene{}
	s.History = New(func() time.Duration { return s.clock }, time.Second)
	s.Create(indexBy("/n", "number"))()
	s.a, s.b, s.c = s.put("r/a", "10"), s.put("r/b", "20"), s.put("r/c", "30")
	return s
}

func (s *scene) begin(key, n string, ttl time.Duration) (Item, func(serial.Outcome)) {
	s.writes++
	it := Item{key, fmt.Sprintf(`{"n":%s,"m":-%d}`, n, s.writes)}
	return it, s.Write(Change{key, it.Value, ttl})
}

func (s *scene) putAs(outcome serial.Outcome, key, n string, ttl time.Duration) Item {
	it, end := s.begin(key, n, ttl)
	end(outcome)
	return it
}

func (s *scene) put(key, n string) Item { return s.putAs(serial.Committed, key, n, 0) }

// answer records a query with one page.
func (s *scene) answer(q api.IndexQuery, items ...Item) { s.Walk("x", q).Page()(last(items...)) }

func (s *scene) all(items ...Item) { s.answer(api.IndexQuery{}, items...) }

func last(items ...Item) Answer { return Answer{Items: items, Last: true} }
func more(items ...Item) Answer { return Answer{Items: items} }
func keyOf(it Item) Item        { return Item{Key: it.Key} }

const (
	lacks     = "a query lacks"
	stale     = "was not current"
	unmatched = "does not match"
	disorder  = "twice or out of order"
)

func TestHistories(t *testing.T) {
	below20, keysOnly := api.IndexQuery{End: json.RawMessage("2e1")}, api.IndexQuery{KeysOnly: true}
	// pages records a walk of two pages, and calls between after the first.
	pages := func(s *scene, first Answer, between func() Answer) {
		w := s.Walk("x", api.IndexQuery{})
		w.Page()(first)
		second := between()
		w.Page()(second)
	}
	for name, c := range map[string]struct {
		play func(*scene)
		want string
	}{
		"all records":              {func(s *scene) { s.all(s.a, s.b, s.c) }, ""},
		"the first is missing":     {func(s *scene) { s.all(s.b, s.c) }, lacks},
		"the middle is missing":    {func(s *scene) { s.all(s.a, s.c) }, lacks},
		"the last is missing":      {func(s *scene) { s.all(s.a, s.b) }, lacks},
		"an empty answer":          {func(s *scene) { s.all() }, lacks},
		"a record twice":           {func(s *scene) { s.all(s.a, s.b, s.b, s.c) }, disorder},
		"the wrong order":          {func(s *scene) { s.all(s.b, s.a, s.c) }, disorder},
		"reverse":                  {func(s *scene) { s.answer(api.IndexQuery{Reverse: true}, s.c, s.b, s.a) }, ""},
		"reverse is ignored":       {func(s *scene) { s.answer(api.IndexQuery{Reverse: true}, s.a, s.b, s.c) }, disorder},
		"a tie against the keys":   {func(s *scene) { s.all(s.a, s.b, s.put("r/d", "30.0"), s.c) }, disorder},
		"a key that nobody wrote":  {func(s *scene) { s.all(s.a, s.b, s.c, Item{"r/z", `{"n":40}`}) }, stale},
		"a key outside the prefix": {func(s *scene) { s.all(s.a, s.b, s.c, s.put("s/a", "40")) }, unmatched},

		"a range":               {func(s *scene) { s.answer(below20, s.a) }, ""},
		"the end is included":   {func(s *scene) { s.answer(below20, s.a, s.b) }, unmatched},
		"the start is excluded": {func(s *scene) { s.answer(api.IndexQuery{Start: json.RawMessage("20")}, s.c) }, lacks},
		"a range has null":      {func(s *scene) { s.answer(below20, s.put("r/d", "null"), s.a) }, unmatched},
		"misfits":               {func(s *scene) { s.answer(api.IndexQuery{Misfits: true}, s.put("r/d", `"7"`)) }, ""},
		"null as a misfit":      {func(s *scene) { s.answer(api.IndexQuery{Misfits: true}, s.put("r/d", "null")) }, unmatched},
		"a misfit sorts last":   {func(s *scene) { s.all(s.a, s.b, s.c, s.put("r/d", `"7"`)) }, ""},
		"a misfit sorts first":  {func(s *scene) { s.all(s.put("r/d", `"7"`), s.a, s.b, s.c) }, disorder},
		"a range has a misfit":  {func(s *scene) { s.answer(api.IndexQuery{Start: json.RawMessage("30")}, s.c, s.put("r/d", `"7"`)) }, unmatched},
		"a misfit as null": {func(s *scene) {
			s.answer(api.IndexQuery{Equal: []json.RawMessage{json.RawMessage("null")}}, s.put("r/d", `"7"`))
		}, unmatched},
		"a misfit is left out": {func(s *scene) {
			s.put("r/d", `"7"`)
			s.all(s.a, s.b, s.c)
		}, lacks},

		"a replaced value": {func(s *scene) {
			s.put("r/b", "20")
			s.all(s.a, s.b, s.c)
		}, stale},
		"a deleted record": {func(s *scene) {
			s.Write(Change{Key: "r/b"})(serial.Committed)
			s.all(s.a, s.b, s.c)
		}, stale},
		"a write that has moved a record into the range is missed": {func(s *scene) {
			s.put("r/c", "15")
			s.answer(below20, s.a)
		}, lacks},
		"an aborted write": {func(s *scene) { s.all(s.a, s.putAs(serial.Aborted, "r/b", "21", 0), s.c) }, stale},
		"a value from the future": {func(s *scene) {
			s.all(s.a, Item{"r/b", `{"n":21,"m":-4}`}, s.c)
			s.put("r/b", "21")
		}, stale},
		"either side of a concurrent write": {func(s *scene) {
			b, end := s.begin("r/b", "40", 0)
			s.all(s.a, s.b, s.c)
			s.all(s.a, s.c, b)
			end(serial.Committed)
		}, ""},
		"a concurrent write of other fields hides a record": {func(s *scene) {
			_, end := s.begin("r/b", "20.0", 0)
			s.all(s.a, s.c)
			end(serial.Committed)
		}, lacks},
		"an unknown write takes effect after a later one": {func(s *scene) {
			late := s.putAs(serial.Unknown, "r/b", "21", 0)
			s.all(s.a, s.b, s.c)
			s.all(s.a, s.put("r/b", "22"), s.c)
			s.all(s.a, late, s.c)
		}, ""},
		"an unknown write is seen and then lost": {func(s *scene) {
			s.all(s.a, s.putAs(serial.Unknown, "r/b", "21", 0), s.c)
			s.all(s.a, s.b, s.c)
		}, stale},
		"an unknown delete": {func(s *scene) {
			s.Write(Change{Key: "r/b"})(serial.Unknown)
			s.all(s.a, s.b, s.c)
			s.all(s.a, s.c)
		}, ""},

		"a key expires": {func(s *scene) {
			b := s.putAs(serial.Committed, "r/b", "20", time.Minute)
			s.clock += time.Minute + time.Second/2
			s.all(s.a, b, s.c)
			s.all(s.a, s.c)
		}, ""},
		"a key expires early": {func(s *scene) {
			s.putAs(serial.Committed, "r/b", "20", time.Minute)
			s.clock += 59 * time.Second
			s.all(s.a, s.c)
		}, lacks},
		"an expired key stays": {func(s *scene) {
			b := s.putAs(serial.Committed, "r/b", "20", time.Minute)
			s.clock += 62 * time.Second
			s.all(s.a, b, s.c)
		}, stale},

		"an empty page":             {func(s *scene) { pages(s, more(), func() Answer { return last(s.a, s.b, s.c) }) }, ""},
		"a walk that ends early":    {func(s *scene) { pages(s, more(s.a), func() Answer { return more(s.b) }) }, ""},
		"a cursor skips a record":   {func(s *scene) { pages(s, more(s.a), func() Answer { return more(s.c) }) }, lacks},
		"a cursor repeats a record": {func(s *scene) { pages(s, more(s.a), func() Answer { return last(s.a, s.b, s.c) }) }, disorder},
		"a record moves ahead and appears again": {func(s *scene) {
			pages(s, more(s.a), func() Answer { return last(s.b, s.c, s.put("r/a", "40")) })
		}, ""},
		"a record moves behind the cursor": {func(s *scene) {
			pages(s, more(s.a), func() Answer {
				s.put("r/b", "5")
				return last(s.c)
			})
		}, ""},
		"a later page misses a write": {func(s *scene) {
			pages(s, more(s.a), func() Answer {
				s.put("r/d", "25")
				return last(s.b, s.c)
			})
		}, lacks},

		"keys only":                     {func(s *scene) { s.answer(keysOnly, keyOf(s.a), keyOf(s.b), keyOf(s.c)) }, ""},
		"keys only, one is missing":     {func(s *scene) { s.answer(keysOnly, keyOf(s.a), keyOf(s.c)) }, lacks},
		"keys only, in the wrong order": {func(s *scene) { s.answer(keysOnly, keyOf(s.a), keyOf(s.c), keyOf(s.b)) }, disorder},

		"an index that exists is not found": {func(s *scene) { s.Walk("x", below20).Page()(Answer{Refused: true}) }, "never dropped"},
		"a dropped index is not found": {func(s *scene) {
			s.Drop("x")
			s.Walk("x", below20).Page()(Answer{Refused: true})
		}, ""},
		"an index that nobody has created": {func(s *scene) { s.Walk("y", below20).Page()(last()) }, "no index that it fits"},
		"either definition of a name": {func(s *scene) {
			s.Drop("x")
			s.Create(indexBy("/m", "number"))
			s.all(s.a, s.b, s.c)
			s.all(s.c, s.b, s.a)
		}, ""},
		"a cursor continues in another definition": {func(s *scene) {
			s.Drop("x")
			s.Create(indexBy("/m", "number"))()
			pages(s, more(s.a, s.b), func() Answer { return last(s.a) })
		}, disorder},
		"a definition from the future": {func(s *scene) {
			s.all(s.c, s.b, s.a)
			s.Create(indexBy("/m", "number"))()
		}, disorder},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene()
			c.play(s)
			if _, err := s.Check(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error with %q", err, c.want)
			}
		})
	}
}

func TestCheckCountsTheRecordsThatHadToAppear(t *testing.T) {
	s := newScene()
	s.putAs(serial.Unknown, "r/b", "21", 0)
	s.all(s.a, s.b, s.c)
	if required, err := s.Check(); required != 2 || err != nil {
		t.Errorf("got %d and %v, want 2", required, err)
	}
}

// Each list ascends. The keys descend, so a tie reverses two neighbours.
func TestOrderOfEachType(t *testing.T) {
	for kind, values := range map[string][]string{
		"text":    {`null`, `""`, `"Z"`, `"a"`, `"a\u0000"`, `"\u0061b"`, `"é"`},
		"number":  {`null`, `-1e3`, `-0.5`, `0`, `2`, `1e1`, `9007199254740992`, `9007199254740993`, `"1"`},
		"decimal": {`null`, `"-19.90"`, `2`, `"1e1"`, `11`, `"1/2"`},
		"boolean": {`false`, `true`, `1`},
		"time": {
			`"2030-01-01T01:00:00+02:00"`, `"2030-01-01T00:00:00Z"`, `"2030-01-01T00:00:00.000000001Z"`, `"2030-01-01 01:01+0100"`,
			`"2030-01-01T01:01:01+01"`, `"2030-01-01T00:00:00"`,
		},
	} {
		var want []Item
		for i, value := range values {
			want = append(want, Item{fmt.Sprint("r/", 9-i), `{"f":` + value + `}`})
		}
		records := slices.Clone(want)
		slices.Reverse(records)
		if got := Select(indexBy("/f", kind), api.IndexQuery{}, records); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", kind, got, want)
		}
	}
}
