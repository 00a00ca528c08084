package server_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// putAll puts n records in few requests.
func (s indexServer) putAll(n int, value func(i int) string) {
	s.t.Helper()
	for from := 0; from < n; from += 1000 {
		var ops []string
		for i := from; i < min(from+1000, n); i++ {
			ops = append(ops, fmt.Sprintf(`{"op":"put","key":"a/%06d","value":%q}`, i, value(i)))
		}
		s.want("operator", "POST", api.PathBatch, `{"ops":[`+strings.Join(ops, ",")+`]}`, 200, "")
	}
}

func TestTotals(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders(
			`{"seller":"b","total":"-19.90"}`, `{"seller":"a","total":120.00}`, `{"seller":"a","total":0.1}`, `{"seller":"a"}`, `{"total":5}`,
		)
		const sum = `"of":[{"field":"/total","type":"decimal"}]`
		for body, want := range map[string]string{
			``:                `{"groups":[{"by":[],"count":5,"of":[]}],"scanned":5}`,
			`{"prefix":"b/"}`: `{"groups":[{"by":[],"count":0,"of":[]}],"scanned":0}`,
			`{"prefix":"b/","group_by":[{"field":"/seller"}]}`: `{"groups":[],"scanned":0}`,
			`{"prefix":"a/","end":"a/4",` + sum + `}`: `{"groups":[{"by":[],"count":3,"of":[{"count":3,"sum":100.2,"min":-19.9,"max":120}]}],` +
				`"scanned":3}`,
			`{"of":[{"field":"/totl"},{"field":"/seller","type":"text"}]}`: `{"groups":[{"by":[],"count":5,` +
				`"of":[{"count":0,"sum":null,"min":null,"max":null},{"count":4,"min":"a","max":"b"}]}],"scanned":5}`,
			`{"index":"x","group_by":[{"field":"/seller"}],"where":[{"field":"/seller","in":["a",null]}]}`: `{"groups":[` +
				`{"by":[null],"count":1,"of":[]},{"by":["a"],"count":3,"of":[]}],"scanned":5,"prefix":"a/"}`,
			`{"index":"x","equal":["b"],"start":0,"on_misfits":"report"}`: `{"groups":[{"by":[],"count":0,"of":[]}],"scanned":0,` +
				`"misfits":{"count":1,"key":"a/1"},"prefix":"a/"}`,
		} {
			s.want("operator", "POST", api.PathTotals, body, 200, want+"\n")
		}
		p := s.refusal("POST", api.PathTotals, `{"of":[{"field":"/total"}]}`, 409)
		if p.Code != api.CodeMisfits || p.Misfits != (api.Misfits{Count: 1, Key: "a/1"}) || !strings.Contains(p.Detail, `"a/1"`) {
			t.Errorf("%+v", p)
		}
	})
}

func TestBadTotalsAndFilters(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders()
		repeated := func(element string, n int) string { return "[" + strings.Repeat(element+",", n-1) + element + "]" }
		type mistake struct{ members, where, remedy string }
		check := func(target string, m mistake) {
			if p := s.refusal("POST", target, "{"+m.members+"}", 400); p.Where != m.where || !strings.Contains(p.Detail, m.remedy) {
				t.Errorf("%s %.80s: %q at %s, want %q at %s", target, m.members, p.Detail, p.Where, m.remedy, m.where)
			}
		}
		for _, m := range []mistake{
			{`"where":` + repeated(`{"field":"/a","exists":true}`, 17), "/where/16", "at most 16"},
			{`"where":[{"field":"/a","in":` + repeated(`"x"`, 101) + `}]`, "/where/0/in/100", "at most 100"},
			{`"where":[{"field":"/a","in":[]}]`, "/where/0/in", "at least one value"},
			{`"where":[{"field":"/a"}]`, "/where/0", "give in, exists, or a range"},
			{`"where":[{"field":"/a","in":["x"],"end":"y"}]`, "/where/0/in", "cannot be combined"},
			{`"where":[{"field":"/a","in":[7]}]`, "/where/0/in/0", "the field /a, whose type is text"},
			{`"where":[{"field":"a","exists":true}]`, "/where/0/field", "is not valid"},
			{`"where":[{"field":"/a","type":"tiem","start":1}]`, "/where/0/type", "use text, number, decimal, time or boolean"},
			{`"where":[{"field":"/a","start":null}]`, "/where/0/start", "leave the bound out"},
			{`"where":[{"field":"/a","start":"b","end":"a"}]`, "/where/0/start", "exchange"},
			{`"where":[{"field":"/a","json":"x"}]`, "/where/0/json", "a filter takes in"},
			{`"where":[{"field":"/a","min":0}]`, "/where/0/min", "a filter takes start"},
			{`"where":[{"field":"/a","max":0}]`, "/where/0/max", "a filter takes end"},
			{`"where":[{"field":"/a:decimal","start":"1"}]`, "/where/0/field", "move that to the member type"},
			{`"on_misfits":"skip"`, "/on_misfits", "fail or report"},
		} {
			for _, target := range []string{api.PathTotals, api.PathList, queryTarget("x")} {
				check(target, m)
			}
		}
		for _, m := range []mistake{
			{`"group_by":` + repeated(`{"field":"/a"}`, 5), "/group_by/4", "at most 4"},
			{`"of":` + repeated(`{"field":"/a"}`, 9), "/of/8", "at most 8"},
			{`"prefix":"a/","start":"2026"`, "/start", `"a/2026"`},
			{`"of":[{"field":"/a:decimal"}]`, "/of/0/field", "move that to the member type"},
			{`"start":7`, "/start", "use where or an index"},
			{`"equal":["a"]`, "/equal", "needs an index"},
			{`"index":""`, "/index", "is empty"},
			{`"index":"x","prefix":"a/"`, "/index", "cannot be combined with prefix"},
			{`"index":"x","equal":[7]`, "/equal/0", "the field /seller"},
			{`"index":"x","start":"b","end":"a"`, "/start", "is invalid"},
			{`"timeout":"61s"`, "/timeout", "to 60s"},
		} {
			check(api.PathTotals, m)
		}
		check(api.PathList, mistake{`"prefix":"a/","end":"2026"`, "/end", `"a/2026"`})
		check(api.PathList, mistake{`"delimiter":"/","where":[{"field":"/a","exists":true}]`, "/delimiter", "leave one of them out"})
		huge := `{"where":[{"field":"/a","in":` + repeated(`"`+strings.Repeat("x", 11_000)+`"`, 100) + `}]}`
		s.want("operator", "POST", api.PathTotals, huge, 413, "/where is larger than 1048576 bytes")
		if p := s.refusal("POST", api.PathTotals, `{"index":"y"}`, 404); p.Code != api.CodeIndexNotFound {
			t.Errorf("%+v", p)
		}
	})
}

func TestCursorNeedsTheSameFilter(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders()
		above := func(n string) string { return `,"where":[{"field":"/total","type":"number","start":` + n + `}]` }
		for _, target := range []string{api.PathList, queryTarget("x")} {
			for first, others := range map[string][]string{above("1"): {"", above("2")}, "": {above("1")}} {
				var page api.QueryPage
				if err := json.Unmarshal(s.want("operator", "POST", target, `{"limit":1`+first+`}`, 200, "next_cursor"), &page); err != nil {
					t.Fatal(err)
				}
				next := `{"cursor":"` + page.NextCursor + `"`
				s.want("operator", "POST", target, next+strings.Replace(first, "1", "1.0", 1)+`}`, 200, `"key":"a/`)
				for _, other := range others {
					s.want("operator", "POST", target, next+other+`}`, 400, "send the same where again")
				}
			}
		}
	})
}

func TestLimitsOfGroupsAndOfFilteredPages(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t)
		s.create("x", `{"prefix":"a/","fields":[{"field":"/n","type":"number"}]}`)
		s.putAll(17_000, func(i int) string { return fmt.Sprintf(`{"n":%d,"huge":%de990}`, i, i) })
		const byN = `"group_by":[{"field":"/n","type":"number"}]`
		s.want("operator", "POST", api.PathTotals, `{"end":"a/010000",`+byN+`}`, 200, `"scanned":10000`)
		for body, want := range map[string]string{
			`{"end":"a/010001",` + byN + `}`:                          "more than 10000 groups",
			`{"end":"a/002000",` + byN + `,"of":[{"field":"/huge"}]}`: "more than 4 MiB",
		} {
			if p := s.refusal("POST", api.PathTotals, body, 413); p.Code != api.CodeTooLarge || !strings.Contains(p.Detail, want) {
				t.Errorf("%s: %+v", body, p)
			}
		}
		s.want("operator", "POST", api.PathTotals, `{"group_by":[{"field":"/n"}]}`, 409, `"misfits":{"count":1000,"key":"a/000000"}`)
		const last = `{"where":[{"field":"/n","type":"number","start":16384}]}`
		for _, target := range []string{api.PathList, queryTarget("x")} {
			s.want("operator", "POST", target, last, 200, `{"items":[],"next_cursor":"`)
		}
	})
}

// A page ends where the first partition has used up its share. If each had one, most of what they examine would be examined again.
func TestFilteredPageOfManyPartitionsKeepsWhatItExamines(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := startNode(t, cluster.Config{Partitions: 256})
		s := indexServer{groupServer: groupServer{Server: nodeServer(t, knowsOperator(), node, nil, withTokensOfAllKinds()), t: t}}
		padding := strings.Repeat("x", 32<<10)
		for i := range 200 {
			s.want("operator", "PUT", fmt.Sprintf("/v1/kv/a/%03d", i), fmt.Sprintf(`{"n":%d,"padding":%q}`, i, padding), 201, "")
		}
		for _, consistency := range []api.Consistency{api.Linearizable, api.Snapshot} {
			body := fmt.Sprintf(`{"consistency":%q,"keys_only":true,"where":[{"field":"/n","type":"number","start":199}]}`, consistency)
			s.want("operator", "POST", api.PathList, body, 200, `{"items":[{"key":"a/199",`)
		}
	})
}

func TestFilteredStream(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders()
		for _, consistency := range []api.Consistency{api.Linearizable, api.Snapshot} {
			body := fmt.Sprintf(`{"consistency":%q,"keys_only":true,"where":[{"field":"/seller","in":["b"]}]}`, consistency)
			header := []string{"Authorization: Bearer operator", "Accept: " + api.TypeNDJSON}
			got := do(t, s, call{method: "POST", target: api.PathList, body: body, header: header}).Body.String()
			if !strings.HasPrefix(got, `{"key":"a/1",`) || !strings.HasSuffix(got, `{"end":true,"count":1,"misfits":{"count":1,"key":"a/6"}}`+"\n") {
				t.Errorf("%s: %s", consistency, got)
			}
		}
	})
}

func TestTotalsAndFiltersNeedToReadAllTheirKeys(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders()
		s.create("wide", `{"all_keys":true,"fields":[{"field":"/seller"}]}`)
		for body, status := range map[string]int{`{"prefix":"a/"}`: 200, `{"start":"a/1","end":"a/3"}`: 200, `{"prefix":"a"}`: 403, `{}`: 403} {
			s.want("read", "POST", api.PathTotals, body, status, "")
			s.want("read", "POST", api.PathList, body, status, "")
			s.want("monitor", "POST", api.PathTotals, body, 403, "")
		}
		s.want("read", "POST", api.PathTotals, `{"index":"x"}`, 200, `"count":6`)
		s.want("read", "POST", api.PathTotals, `{"index":"wide"}`, 403, "the whole prefix of the index wide")
	})
}

// The cursors of 0.9.0 end an open range behind its last field's values. They must stay the same, and still exclude the unfit ones.
func TestOpenRangeEndsBeforeUnfitFields(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders(`{"seller":"a","total":1}`, `{"seller":"a","total":2}`, `{"seller":"a","total":"3"}`)
		for members, want := range map[string]string{`"start":0`: "12", `"start":0,"reverse":true`: "21", `"reverse":false`: "123"} {
			if got := s.numbers(`{"limit":1,"equal":["a"],` + members + `}`); got != want {
				t.Errorf("%s: %q, want %q", members, got, want)
			}
		}
	})
}
