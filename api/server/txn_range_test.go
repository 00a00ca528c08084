package server_test

import (
	"bytes"
	"crypto/sha256"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

const oneList = `{"then":[{"op":"list","prefix":"{a}/"}]}`

func TestRangeRequest(t *testing.T) {
	txns := &fakeTxns{}
	do(t, txnServer(t, txns), post(`{"if":[{"prefix":"{a}","start":"{a}s","end":"{a}t","count":{"max":0}},{"prefix":"{a}","count":{"min":2}}],`+
		`"then":[{"op":"list","prefix":"{a}"},{"op":"list","prefix":"{a}","limit":3,"keys_only":true}],`+
		`"else":[{"op":"delete","prefix":"{a}","end":"{a}t"},{"op":"delete","prefix":"{b}","limit":4}]}`))
	a, got := []byte("{a}"), txns.last()
	want := &txn.Request{
		If: []command.TxnCondition{
			{Test: command.TestCount, Key: a, Range: &command.Range{Start: []byte("{a}s"), End: []byte("{a}t")}},
			{Test: command.TestCount, Key: a, Range: &command.Range{Min: 2, Max: command.NoMax}},
		},
		Then: []command.TxnOp{
			{Kind: command.OpList, Key: a, Range: &command.Range{Limit: 100}},
			{Kind: command.OpList, Key: a, Range: &command.Range{Limit: 3, KeysOnly: true}},
		},
		Else: []command.TxnOp{
			{Kind: command.OpDeleteRange, Key: a, Range: &command.Range{End: []byte("{a}t")}},
			{Kind: command.OpDeleteRange, Key: []byte("{b}"), Range: &command.Range{Limit: 4}},
		},
		HasElse: true, Protocol: command.Auto, Timeout: api.DefaultTxnTimeout,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestRangeRefusals(t *testing.T) {
	lists := func(n int) string { return `{"then":[` + strings.Repeat(`,{"op":"list","prefix":"{a}"}`, n)[1:] + `]}` }
	for _, c := range []struct {
		body          string
		err           error // of the Transactor
		status        int
		where, detail string
	}{
		{`{"then":[{"op":"list","prefix":"jobs/"}]}`, nil, 400, "/then/0/prefix", "complete {tag}"},
		{`{"if":[{"prefix":"{a","count":{"max":0}}],"then":[]}`, nil, 400, "/if/0/prefix", "complete {tag}"},
		{`{"then":[{"op":"delete","prefix":""}]}`, nil, 400, "/then/0/prefix", "complete {tag}"},
		{`{"then":[{"op":"put","key":"{a}1","value":""},{"op":"list","prefix":"{a}"}]}`, nil, 400, "/then/1/prefix", "writes in this range"},
		{`{"then":[{"op":"delete","prefix":"{a}","end":""}]}`, nil, 400, "/then/0/end", "is empty"},
		{`{"then":[{"op":"delete","prefix":"{a}","start_b64":"","end":"{a}5"}]}`, nil, 400, "/then/0/start_b64", "is empty"},
		{`{"if":[{"prefix":"{a}","start":"","count":{"min":1}}],"then":[]}`, nil, 400, "/if/0/start", "is empty"},
		{`{"then":[{"op":"list","prefix":"{a}","start":"","end":""}]}`, txn.ErrUnknownOutcome, 503, "", "did not respond"}, // a read takes them
		{lists(17), nil, 413, "transaction", "17 ranges"},
		{`{"then":[{"op":"list","prefix":"{a}","end":"` + strings.Repeat("k", 1026) + `"}]}`, nil, 413, "/then/0/end", "1025"},
		{lists(16), txn.ErrUpgradePending, 409, "", "is possible once the upgrade"},
		{oneList, txn.ErrUnknownOutcome, 503, "", "did not respond"}, // it changes nothing
		{`{"then":[{"op":"delete","prefix":"{a}"}]}`, txn.ErrUnknownOutcome, 504, "", "not known"},
	} {
		txns := answering(nil, &txn.Error{Err: c.err})
		p := problem(t, "POST", do(t, txnServer(t, txns), post(c.body)))
		if p.Status != c.status || p.Where != c.where || !strings.Contains(p.Detail, c.detail) || (txns.count() == 0) != (c.err == nil) {
			t.Errorf("%.100s: %+v", c.body, p)
		}
	}
}

func TestBoundsOutsideThePrefix(t *testing.T) {
	for _, c := range []struct{ bounds, field, detail string }{
		{`"prefix":"{room7}/","start":"09","end":"11"`, "start", `"{room7}/09"`},
		{`"prefix":"{room7}/","end":"11"`, "end", `"{room7}/11"`},
		{`"prefix":"app/{room7}/","start":"app/09"`, "start", `"app/{room7}/09"`}, // from a client with the prefix app/
		{`"prefix":"{room7}/","start":"~"`, "start", `"{room7}/~"`},
		{`"prefix":"{room7}/","end":"{room7}"`, "end", "whole key"},
		{`"prefix":"{room7}/","end":"{room8}/"`, "end", "whole key"},
		{`"prefix":"é{room7}/","end":"~"`, "end", "whole key"}, // it sorts before the prefix
		{`"prefix":"{room7}/","start":"{room7}/09","end":"{room7}/09"`, "", ""},
		{`"prefix":"{room7}/","start":"{room7}/","end":"{room7}0"`, "", ""},
		{`"prefix":"{room7}/","start":"{ro","end":"~"`, "", ""},
		{`"prefix":"é{room7}/","end_b64":"/w=="`, "", ""},
		{`"prefix":"app/{room7}/","end":"app/~"`, "", ""}, // what a client with the prefix app/ makes of the two
		{`"prefix":"app/{room7}/","end_b64":"YXBwL/8="`, "", ""},
		{`"prefix":"app/é{room7}/","end":"app/~"`, "end", "whole key"},
		{`"prefix":"app/{room7}/","end":"b/~"`, "end", "whole key"},
		{`"prefix":"{room7}/","start":"{room7}/\u0000","end":"{room7}/09\u0000"`, "", ""}, // as the clients send them
		{`"prefix":"{room7}/","start":"{room7}/11","end":"{room7}/09"`, "start", "above end"},
	} {
		for where, body := range map[string]string{
			"/if/0/":   `{"if":[{` + c.bounds + `,"count":{"max":0}}],"then":[]}`,
			"/then/0/": `{"then":[{"op":"delete",` + c.bounds + `}]}`,
			"/else/1/": `{"if":[{"key":"k","exists":true}],"then":[],"else":[{"op":"get","key":"k"},{"op":"delete",` + c.bounds + `,"limit":1}]}`,
			"/then/1/": `{"then":[{"op":"get","key":"k"},{"op":"list",` + c.bounds + `}]}`,
		} {
			txns := &fakeTxns{}
			w := do(t, txnServer(t, txns), post(body))
			if c.field == "" {
				if w.Code != 200 {
					t.Errorf("%s: %d %s", body, w.Code, w.Body)
				}
			} else if p := problem(t, "POST", w); p.Status != 400 || p.Where != where+c.field || !strings.Contains(p.Detail, c.detail) || txns.count() > 0 {
				t.Errorf("%s: %+v", body, p)
			}
		}
		checkListingBounds(t, c.bounds, c.field, c.detail)
	}
}

// checkListingBounds requires that pages and streams judge these members of a range as a transaction does.
func checkListingBounds(t *testing.T, bounds, field, detail string) {
	t.Helper()
	parsed, err := api.DecodeTxn([]byte(`{"then":[{"op":"list",`+bounds+`}]}`), 0)
	if err != nil {
		t.Fatal(err)
	}
	op := &parsed.Then[0]
	query := url.Values{"prefix": {string(op.Key)}, "start": {string(op.Range.Start)}, "end": {string(op.Range.End)}}.Encode()
	s := newServer(t, server.Config{}, newFakeStore())
	for _, accept := range []string{"application/json", "application/x-ndjson"} {
		w := do(t, s, call{method: "GET", target: "/v1/kv?" + query, header: []string{"Accept: " + accept}})
		if field == "" {
			if w.Code != 200 {
				t.Errorf("%s: %d %s", query, w.Code, w.Body)
			}
		} else if p := problem(t, "GET", w); p.Status != 400 || !strings.Contains(p.Where, field) || !strings.Contains(p.Detail, detail) {
			t.Errorf("%s: %+v", query, p)
		}
	}
}

func TestRangeRights(t *testing.T) {
	token := api.Token{ID: "1", Name: "app", Read: []string{"{r}/", "{rw}/", "{part}/a"}, Write: []string{"{w}/", "{rw}/", "{part}/a"}}
	s := newServer(t, server.Config{Authenticate: func(string) bool { return false }}, newFakeStore(), server.WithTransactor(&fakeTxns{}),
		server.WithTokens(&memoryTokens{byKey: map[[32]byte]api.Token{sha256.Sum256([]byte("app")): token}}))
	for _, c := range []struct {
		bounds       string
		read, delete bool
	}{
		{`"prefix":"{r}/"`, true, false},
		{`"prefix":"{w}/"`, false, false},
		{`"prefix":"{rw}/x"`, true, true},
		{`"prefix":"{rw}"`, false, false},
		{`"prefix":"{rw}/","start":"{","end":"~"`, true, true},
		{`"prefix":"{part}/","start":"{part}/a","end":"{part}/b"`, true, true},
		{`"prefix":"{part}/","start":"{part}/a","end":"{part}/b\u0000"`, false, false},
		{`"prefix":"{part}/","start":"{part}/a"`, false, false},
		{`"prefix":"{part}/","end":"{part}/b"`, false, false},
	} {
		for body, allowed := range map[string]bool{
			`{"if":[{` + c.bounds + `,"count":{"max":0}}],"then":[]}`:                                  c.read,
			`{"then":[{"op":"list",` + c.bounds + `,"limit":1}]}`:                                      c.read,
			`{"then":[{"op":"get","key":"{r}/"}],"else":[{"op":"delete",` + c.bounds + `,"limit":1}]}`: c.delete,
		} {
			if w := do(t, s, post(body, "Authorization: Bearer app")); w.Code != map[bool]int{true: 200, false: 403}[allowed] {
				t.Errorf("%s: %d %s", body, w.Code, w.Body)
			}
		}
	}
}

// TestLargeListedValues shows that values which are encoded while they are sent arrive in their places.
func TestLargeListedValues(t *testing.T) {
	text, binary := bytes.Repeat([]byte("a\n"), 100_000), bytes.Repeat([]byte{0xff}, 100_000)
	out := &txn.Outcome{ID: "t1", Decision: command.DecideThen, Results: []command.OpResult{
		{Kind: command.OpList, Items: []command.ListedItem{{Key: []byte("a"), Value: []byte{}}, {Key: []byte("b"), Value: binary}}},
		{Kind: command.OpList, Items: []command.ListedItem{{Key: []byte("c")}}},
		{Kind: command.OpGet, Key: []byte("d"), Exists: true, Value: text},
		{Kind: command.OpList},
	}}
	w := do(t, txnServer(t, answering(out, nil)), post(oneList))
	got, err := api.DecodeTxnResult(w.Body.Bytes())
	want := []api.TxnOpResult{
		{Items: []api.Item{{Key: []byte("a"), Value: []byte{}}, {Key: []byte("b"), Value: binary}}},
		{Items: []api.Item{{Key: []byte("c")}}},
		{Key: []byte("d"), Exists: true, Value: text},
		{Items: []api.Item{}},
	}
	if w.Code != http.StatusOK || err != nil || !reflect.DeepEqual(got.Results, want) {
		t.Errorf("%d, %v: %.300s", w.Code, err, w.Body)
	}
}
