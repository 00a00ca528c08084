package querycheck

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
)

// decodeTotal takes a request and its answer as JSON. An index is one by the number /n.
func decodeTotal(t *testing.T, request, answer string) *Total {
	t.Helper()
	r, err := api.DecodeTotals([]byte(request))
	total := &Total{Request: r}
	if err := errors.Join(err, json.Unmarshal([]byte(answer), &total.Answer)); err != nil {
		t.Fatal(err)
	}
	if r.Index != "" {
		total.Index = api.Index{Prefix: "r/", Fields: []api.IndexField{{Field: "/n", Type: "number"}}}
	}
	total.Refused = total.Answer.Groups == nil
	return total
}

func TestTotalDescribesRecords(t *testing.T) {
	records := []sortedmap.Item{
		{Key: "r/a", Value: `{"n":1,"g":"x","p":"0.10"}`}, {Key: "r/b", Value: `{"n":2,"g":"x","p":0.2}`}, {Key: "r/c", Value: `{"n":3}`},
		{Key: "r/d", Value: `{"n":"4","g":"y"}`}, {Key: "s", Value: `no JSON`},
	}
	const (
		grouped = `{"prefix":"r/","end":"r/d","group_by":[{"field":"/g","type":"text"}],"of":[{"field":"/p","type":"decimal"}]}`
		null    = `{"by":[null],"count":1,"of":[{"count":0}]}`
		x       = `{"by":["x"],"count":2,"of":[{"count":2,"sum":0.3,"min":0.1,"max":0.2}]}`
		rounded = `{"by":["x"],"count":2,"of":[{"count":2,"sum":0.30000000000000004,"min":0.1,"max":0.2}]}`
		open    = `{"index":"i","start":2,"on_misfits":"report"}`
		misfit  = `"misfits":{"count":1,"key":"r/d"}`
	)
	for _, c := range []struct {
		name, request, answer string
		right                 bool
	}{
		{"groups", grouped, `{"groups":[` + null + `,` + x + `],"scanned":3}`, true},
		{"groups out of order", grouped, `{"groups":[` + x + `,` + null + `],"scanned":3}`, false},
		{"no group for null", grouped, `{"groups":[` + x + `],"scanned":3}`, false},
		{"a rounded sum", grouped, `{"groups":[` + null + `,` + rounded + `],"scanned":3}`, false},
		{"too many scanned", grouped, `{"groups":[` + null + `,` + x + `],"scanned":4}`, false},
		{"a count uses no field", `{}`, `{"groups":[{"count":5}],"scanned":5}`, true},
		{"an empty group", `{"prefix":"t"}`, `{"groups":[{"count":0}]}`, true},
		{"an open range", open, `{"groups":[{"count":2}],"scanned":2,` + misfit + `}`, true},
		{"an open range with an unfit field", open, `{"groups":[{"count":3}],"scanned":3,` + misfit + `}`, false},
		{"a silent misfit", open, `{"groups":[{"count":2}],"scanned":2}`, false},
		{"another misfit", open, `{"groups":[{"count":2}],"scanned":2,"misfits":{"count":1,"key":"r/c"}}`, false},
		{"a refusal in place of a report", open, `{` + misfit + `}`, false},
		{"a refusal", `{"index":"i","end":2}`, `{` + misfit + `}`, true},
		{"a report in place of a refusal", `{"index":"i","end":2}`, `{"groups":[{"count":1}],"scanned":1,` + misfit + `}`, false},
		{"filtered out", `{"index":"i","start":2,"where":[{"field":"/g","in":["x",null]}]}`, `{"groups":[{"count":2}],"scanned":2}`, true},
		{"absent members", `{"prefix":"r/","where":[{"field":"/p","exists":false}]}`, `{"groups":[{"count":2}],"scanned":4}`, true},
	} {
		if got := decodeTotal(t, c.request, c.answer).Describes(records); got != c.right {
			t.Errorf("%s: the answer is judged as right: %t", c.name, got)
		}
	}
}

// Two records have 5 units each. A transfer from 10 to 20 leaves them 1 and 9. A third record with 100 units is written at 30 with a TTL
// of 10, and a get misses it at 50.
func TestTotalNeedsOnePointInTime(t *testing.T) {
	txn := func(call, end time.Duration, results []sortedmap.Result, ops ...sortedmap.Op) sortedmap.Txn {
		out := sortedmap.Response{Status: sortedmap.Then, Results: results}
		return sortedmap.Txn{Call: call, Return: end, Request: sortedmap.Do(ops...), Response: out}
	}
	expiring := sortedmap.Put("r/c", `{"n":100}`)
	expiring.TTL = 10
	writes := []sortedmap.Txn{
		txn(1, 2, nil, sortedmap.Put("r/a", `{"n":5}`), sortedmap.Put("r/b", `{"n":5}`)),
		txn(10, 20, nil, sortedmap.Put("r/a", `{"n":1}`), sortedmap.Put("r/b", `{"n":9}`)),
		txn(30, 31, nil, expiring),
		txn(50, 51, []sortedmap.Result{{}}, sortedmap.Get("r/c")),
	}
	const (
		before = `{"groups":[{"count":2,"of":[{"count":2,"sum":10,"min":5,"max":5}]}],"scanned":2}`
		half   = `{"groups":[{"count":2,"of":[{"count":2,"sum":6,"min":1,"max":5}]}],"scanned":2}`
		after  = `{"groups":[{"count":2,"of":[{"count":2,"sum":10,"min":1,"max":9}]}],"scanned":2}`
		three  = `{"groups":[{"count":3,"of":[{"count":3,"sum":110,"min":1,"max":100}]}],"scanned":3}`
	)
	for _, c := range []struct {
		name    string
		answers map[time.Duration]string // by the time of the call; each takes 1
		right   bool
	}{
		{"all in order", map[time.Duration]string{5: before, 12: before, 15: after, 35: three, 45: after, 60: after}, true},
		{"half of a transfer", map[time.Duration]string{15: half}, false},
		{"the right sum without an acknowledged transfer", map[time.Duration]string{25: before}, false},
		{"a transfer that has not begun", map[time.Duration]string{5: after}, false},
		{"a transfer that an earlier total has shown is missing", map[time.Duration]string{12: after, 15: before}, false},
		{"a key that has expired early", map[time.Duration]string{35: after}, false},
		{"an expired key", map[time.Duration]string{60: three}, false},
	} {
		history := writes[:len(writes):len(writes)]
		for call, answer := range c.answers {
			total := decodeTotal(t, `{"prefix":"r/","of":[{"field":"/n","type":"number"}]}`, answer)
			history = append(history, txn(call, call+1, []sortedmap.Result{{Summary: total}}, sortedmap.List(sortedmap.Prefix("r/"), 0)))
		}
		if err := sortedmap.Check(history, 1000); (err == nil) != c.right || errors.Is(err, sortedmap.ErrUndecided) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
