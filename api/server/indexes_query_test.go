package server_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// withOrders creates the index x by bySeller, and puts the records a/1, a/2 and so on. Without values it puts the usual ones.
func (s indexServer) withOrders(values ...string) indexServer {
	s.t.Helper()
	if values == nil {
		values = []string{
			`{"seller":"b","total":1}`, `{"seller":"a","total":100}`, `{"seller":"a","total":20}`, `{"seller":"a"}`, `{"total":5}`, `no JSON`,
		}
	}
	s.create("x", bySeller)
	for i, value := range values {
		s.want("operator", "PUT", fmt.Sprint("/v1/kv/a/", i+1), value, 201, "")
	}
	return s
}

// numbers returns the numbers of the records of all pages of a query of x, one digit each. Later pages have only the cursor and a limit of 1.
func (s indexServer) numbers(query string) (numbers string) {
	s.t.Helper()
	for {
		page := s.page("operator", "x", query)
		for _, item := range page.Items {
			numbers += strings.TrimPrefix(string(item.Key), page.Prefix)
		}
		if page.NextCursor == "" {
			return numbers
		}
		query = `{"limit":1,"cursor":"` + page.NextCursor + `"}`
	}
}

func TestQueries(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders()
		for members, want := range map[string]string{
			`"equal":[]`:              "543216",
			`"reverse":true`:          "612345",
			`"equal":["a"]`:           "432",
			`"equal":["a",1e2]`:       "2",
			`"equal":["a",null]`:      "4",
			`"equal":[null]`:          "5",
			`"end":"b"`:               "432",
			`"equal":["a"],"end":100`: "3",
			`"equal":["a"],"start":20,"reverse":true`: "23",
			`"start":"b","end":"b"`:                   "",
			`"misfits":true`:                          "6",
		} {
			for _, limit := range []string{"", `,"limit":1`} {
				if got := s.numbers("{" + members + limit + "}"); got != want {
					t.Errorf("%s%s: %q, want %q", members, limit, got, want)
				}
			}
		}
		for _, query := range []string{`{"start":"b","end":"a"}`, `{"equal":["a"],"start":100,"end":20,"reverse":true}`} {
			if p := s.refusal("POST", queryTarget("x"), query, 400); p.Where != "/start" || !strings.Contains(p.Detail, "above end") {
				t.Errorf("%s: %+v", query, p)
			}
		}
		const whole = `{"items":[{"key":"a/1","value":"{\"seller\":\"b\",\"total\":1}","version":1}],` +
			`"misfits":{"count":1,"key":"a/6"},"prefix":"a/"}`
		s.want("read", "POST", queryTarget("x"), `{"equal":["b"]}`, 200, whole)
		cursor := s.page("read", "x", `{"equal":["a"],"keys_only":true,"limit":2}`).NextCursor
		s.want("read", "POST", queryTarget("x"), `{"cursor":"`+cursor+`"}`, 200, `{"items":[{"key":"a/2","version":2,"size":26}],"prefix":"a/"}`)
	})
}

func TestLongTextIsComparedWhole(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		long := strings.Repeat("\\u0000", 300) + strings.Repeat("x", 200_000)
		record := func(seller string) string { return `{"seller":"` + seller + `"}` }
		s := newIndexServer(t).withOrders(record(long+"a"), record(long+"b"), record(long), record(long+"a"))
		for suffix, want := range map[string]string{"a": "14", "b": "2", "": "3", "c": ""} {
			if got := s.numbers(`{"limit":1,"equal":["` + long + suffix + `"]}`); got != want {
				t.Errorf("with the suffix %q: %q, want %q", suffix, got, want)
			}
		}
	})
}

func TestBadQueriesNameTheFieldButNoValue(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders()
		const seller, total = "the field /seller, whose type is text", "the field /total, whose type is number"
		for _, c := range []struct{ query, where, detail string }{
			{`{"equal":[4711]}`, "/equal/0", seller},
			{`{"equal":[["4711"]]}`, "/equal/0", seller},
			{`{"equal":["4711\ud800"]}`, "/equal/0", ""},
			{`{"equal":["a","4711"]}`, "/equal/1", total},
			{`{"equal":["a",4711e1000]}`, "/equal/1", total},
			{`{"equal":["a"],"start":true}`, "/start", total},
			{`{"end":4711}`, "/end", seller},
			{`{"start":null}`, "/start", seller},
			{`{"equal":["a"],"end":null}`, "/end", total},
			{`{"end":"4711` + strings.Repeat("x", 253) + `"}`, "/end", seller},
			{`{"equal":["a",1,4711]}`, "/equal", "/seller /total:number"},
			{`{"equal":["a",1],"end":4711}`, "/end", "/seller /total:number"},
			{`{"misfits":true,"equal":["4711"]}`, "/misfits", "cannot be combined"},
			{`{"misfits":true,"start":"4711"}`, "/misfits", "cannot be combined"},
			{`{"limit":1001}`, "/limit", ""},
			{`{"cursor":"4711"}`, "/cursor", "is not the next_cursor of a query"},
			{`{"seller":"4711"}`, "/seller", ""},
			{`{"equal":[` + strings.Repeat("[", 100_000) + strings.Repeat("]", 100_000) + `]}`, "/equal/0", seller},
		} {
			p := s.refusal("POST", queryTarget("x"), c.query, 400)
			if p.Where != c.where || !strings.Contains(p.Detail, c.detail) || strings.Contains(p.Detail, "4711") {
				t.Errorf("%.60s: %s", c.query, p.Detail)
			}
		}
		s.page("read", "x", `{"end":"`+strings.Repeat("x", 256)+`"}`)
		s.refusal("POST", queryTarget("x")+"?equal=a", "", 400)
		s.refusal("POST", queryTarget("7up"), "", 400)
	})
}

func TestCursorBelongsToItsIndexAndItsQuery(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders()
		s.create("y", bySeller)
		cursor := s.page("read", "x", `{"equal":["a"],"limit":1}`).NextCursor
		refuse := func(name, cursor, members, detail string) {
			t.Helper()
			p := s.refusal("POST", queryTarget(name), `{"cursor":"`+cursor+`"`+members+`}`, 400)
			if p.Where != "/cursor" || !strings.Contains(p.Detail, detail) {
				t.Errorf("%s with %s: %+v", name, members, p)
			}
		}
		if got := s.numbers(`{"cursor":"` + cursor + `","equal":["\u0061"]}`); got != "32" {
			t.Errorf("with its own query: %q", got)
		}
		for _, members := range []string{`"equal":["b"]`, `"equal":["a"],"end":50`, `"misfits":true`, `"reverse":true`, `"keys_only":true`} {
			refuse("x", cursor, ","+members, "belongs to a query with other values")
		}
		refuse("x", cursor[:len(cursor)-1], "", "is not the next_cursor of a query")
		refuse("y", cursor, "", "belongs to another index")

		var listing api.ListPage
		if err := json.Unmarshal(s.want("read", "GET", "/v1/kv?prefix=a/&limit=1", "", 200, "next_cursor"), &listing); err != nil {
			t.Fatal(err)
		}
		refuse("x", listing.NextCursor, "", "is not the next_cursor of a query")
		s.refusal("GET", "/v1/kv?cursor="+cursor, "", 400)

		s.want("admin", "DELETE", indexTarget("x"), "", 204, "")
		refuse("x", cursor, "", "was dropped")
		s.create("x", bySeller)
		refuse("x", cursor, "", "was dropped")
	})
}

func TestCursorContinuesAtAnotherNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		hosts := memnet.New(1, 0)
		start := func(name, addr string, join ...string) indexServer {
			c := alone(t, cluster.Config{Partitions: 4, Join: join})
			c.Name, c.Peer, c.Gossip = name, addr+":7000", addr+":7946"
			c.Network = hosts.Host(netip.MustParseAddr(addr))
			return indexServer{groupServer{Server: nodeServer(t, server.Config{}, startConfiguredNode(t, c), nil), t: t}}
		}
		first, second := start("n1", "127.0.0.1"), start("n2", "127.0.0.2", "127.0.0.1:7946")
		page := first.withOrders().page("", "x", `{"limit":2}`)
		if got := second.numbers(`{"cursor":"` + page.NextCursor + `"}`); len(page.Items) != 2 || got != "3216" {
			t.Errorf("%q after %+v", got, page.Items)
		}
	})
}

func TestQueryIsAdmittedLikeAListing(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNode(t, withOperator())
		s := indexServer{groupServer{Server: n.s, t: t}}.withOrders()
		token := n.createToken(100)
		s.page(token.Token, "x", "")
		began := time.Now()
		for range 100 {
			s.page(token.Token, "x", "")
		}
		if took := time.Since(began); took < time.Second {
			t.Errorf("the limit of the token has let 100 pages pass in %v", took)
		}
		n.exhaust(token, 10)
		var p api.Problem
		if got := n.ask(token.Token, "POST", queryTarget("x"), `{"timeout":"2s"}`, &p); got != 429 || p.Outcome != "" || p.Limit != 100 {
			t.Errorf("status %d: %+v", got, p)
		}
		s.page("operator", "x", "")
	})
}

func TestRefusedQueryIsNoRefusedWrite(t *testing.T) {
	store := newFakeStore()
	s := indexServer{groupServer{Server: newServer(t, server.Config{}, store, server.WithMonitor(new(fakeMonitor))), t: t}}
	for _, c := range []struct {
		err    error
		code   api.Code
		detail string
	}{
		{fieldindex.ErrBuilding, api.CodeIndexBuilding, "still building the index x"},
		{&fieldindex.BlockedError{Txn: "t17"}, api.CodeOverloaded, "GET /v1/txn/t17"},
		{context.DeadlineExceeded, api.CodeUnavailable, "did not respond in time"},
	} {
		store.before = func(context.Context, string) error { return c.err }
		if p := s.refusal("POST", queryTarget("x"), "", 503); p.Code != c.code || !p.Retryable || !strings.Contains(p.Detail, c.detail) {
			t.Errorf("%v: %+v", c.err, p)
		}
	}
	store.before = nil
	if got := metric(t, s, "ringkv_refused_writes_total"); got != "0" {
		t.Errorf("%s writes count as refused", got)
	}
}

func TestQueryOfAnIndexThatIsDroppedMeanwhile(t *testing.T) {
	store := newFakeStore()
	s := indexServer{groupServer{Server: newServer(t, server.Config{}, store), t: t}}
	drops := 0
	store.before = func(context.Context, string) error {
		drops--
		if drops >= 0 {
			return fieldindex.ErrNotFound
		}
		return nil
	}
	drops = 1 // the name belongs to a new index
	s.page("", "x", "")
	drops = 2
	if p := s.refusal("POST", queryTarget("x"), "", 404); p.Code != api.CodeIndexNotFound {
		t.Errorf("%+v", p)
	}
}

func TestTimeoutOfAQuery(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		store := newFakeStore()
		var left time.Duration
		store.before = func(ctx context.Context, _ string) error {
			end, _ := ctx.Deadline()
			left = time.Until(end)
			return nil
		}
		s := newServer(t, server.Config{}, store)
		for _, c := range []struct {
			body   string
			header []string
			want   time.Duration
		}{
			{"", nil, 10 * time.Second},
			{`{"timeout":"1m"}`, nil, time.Minute},
			{`{"timeout":"1m"}`, []string{"Ringkv-Timeout-Ms: 1500"}, 1500 * time.Millisecond},
			{`{"timeout":"1s"}`, []string{"Ringkv-Timeout-Ms: 1500"}, time.Second},
		} {
			if do(t, s, call{method: "POST", target: queryTarget("x"), body: c.body, header: c.header}); left != c.want {
				t.Errorf("%+v: the store gets %v", c, left)
			}
		}
	})
}
