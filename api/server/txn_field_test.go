package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/txn"
)

// then returns a transaction with these operations.
func then(ops ...string) call { return post(`{"then":[` + strings.Join(ops, ",") + `]}`) }

// commit runs a transaction that must succeed.
func commit(t *testing.T, s http.Handler, c call) *api.TxnResult {
	t.Helper()
	w := do(t, s, c)
	result, err := api.DecodeTxnResult(w.Body.Bytes())
	if w.Code != http.StatusOK || err != nil {
		t.Fatalf("%.200s: status %d: %s", c.body, w.Code, w.Body)
	}
	return result
}

// wantFailure runs a transaction whose last operation must fail.
func wantFailure(t *testing.T, s http.Handler, code api.TxnFailureCode, detail string, ops ...string) {
	t.Helper()
	p := problem(t, "POST", do(t, s, then(ops...)))
	if len(p.Failed) != 1 || p.Failed[0].Code != code || p.Failed[0].Index != len(ops)-1 || !strings.Contains(p.Detail, detail) {
		t.Errorf("%.200s: got %+v, want %s with %q", ops, p, code, detail)
	}
}

// wantValue checks the value of a key; "" means that it is absent.
func wantValue(t *testing.T, s http.Handler, key, want string, header ...string) {
	t.Helper()
	w := do(t, s, call{method: "GET", target: "/v1/kv/" + key})
	if want == "" && w.Code != http.StatusNotFound || want != "" && w.Body.String() != want {
		t.Errorf("%s: status %d with %.200s, want %.200q", key, w.Code, w.Body, want)
	}
	checkHeader(t, w.Header(), header)
}

// nested returns an object with so many levels.
func nested(levels int) string {
	return strings.Repeat(`{"a":`, levels) + "1" + strings.Repeat("}", levels)
}

// sized returns an object of so many bytes.
func sized(size int) string { return `{"a":"` + strings.Repeat("x", size-len(`{"a":""}`)) + `"}` }

func TestConditionsOnFields(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		for key, value := range map[string]string{
			"doc": `{"s":"\u00e4", "n":5,"f":1.0,"e":1e3,"z":null,"t":true,"l":[7,{"a/b":8}],"lone":"\ud800","big":9223372036854775808}`,
			"n":   "5", "text": "five", "bom": "\ufeff{}", "twice": `{"a":1,"a":1,"b":2}`, "deep": nested(129),
		} {
			put(t, s, "/v1/kv/"+key, value, "Content-Type: text/plain")
		}
		put(t, s, "/v1/kv/packed", "{}", "Content-Encoding: gzip")
		for holds, conditions := range map[bool][]string{
			true: {
				`"n","min":5,"max":5`, `"none","min":0,"max":0`, `"doc","field":"/n","min":5`, `"doc","field":"/none","max":0`,
				`"none","field":"/a/b","max":0`, `"doc","field":"/s","json":"ä"`, `"doc","field":"/n","json":5`, `"doc","field":"/z","json":null`,
				`"doc","field":"/t","json":true`, `"doc","field":"/l/1/a~1b","json":8`, `"doc","field":"/z","exists":true`,
				`"doc","field":"/l/2","exists":false`, `"none","field":"/a","exists":false`, `"twice","field":"/b","json":2`,
			},
			false: {
				`"n","min":6`, `"n","max":4`, `"none","min":1`, `"text","min":0`, `"doc","max":9`, `"doc","field":"/f","min":0`,
				`"doc","field":"/z","max":9`, `"doc","field":"/big","min":0`, `"doc","field":"/f","json":1`, `"doc","field":"/e","json":1000`,
				`"doc","field":"/n","json":"5"`, `"doc","field":"/none","json":null`, `"doc","field":"/lone","json":"\ufffd"`,
				`"doc","field":"/z","exists":false`, `"none","field":"/a","exists":true`, `"text","field":"/a","exists":false`,
				`"text","field":"/a","max":0`, `"bom","field":"/a","exists":false`, `"packed","field":"/a","exists":false`,
				`"twice","field":"/a","json":1`, `"deep","field":"/a","exists":true`,
			},
		} {
			for _, condition := range conditions {
				for _, ops := range []string{"", `{"op":"put","key":"x","value":""}`} { // a read does not go through the log
					w := do(t, s, post(`{"if":[{"key":`+condition+`}],"then":[`+ops+`]}`))
					if (w.Code == http.StatusOK) != holds || !holds && w.Code != http.StatusPreconditionFailed {
						t.Errorf("%s, then %q: status %d: %s", condition, ops, w.Code, w.Body)
					}
				}
			}
		}
	})
}

func TestOperationsOnFields(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		put(t, s, "/v1/kv/doc?ttl=1h", `{ "big": 1.50e400, "s":"\u00e4", "n":5, "o":{}, "gone":1 }`, "Content-Type: text/plain")
		results := commit(t, s, then(`{"op":"add","key":"doc","field":"/n","by":-5,"min":0}`, `{"op":"add","key":"doc","field":"/o/new","by":2}`,
			`{"op":"patch","key":"doc","json":{"last":9223372036854775807,"gone":null,"o":{"b":true}}}`)).Results
		if string(results[0].Value) != "0" || string(results[1].Value) != "2" || results[2].Value != nil || results[2].Version == 0 {
			t.Errorf("results %+v", results)
		}
		const doc = `{"big":1.50e400,"s":"\u00e4","n":0,"o":{"new":2,"b":true},"last":9223372036854775807}`
		wantValue(t, s, "doc", doc, "Content-Type: text/plain", "Etag: "+results[2].Version.ETag())
		if do(t, s, call{method: "GET", target: "/v1/kv/doc"}).Header().Get(api.HeaderTTLMs) == "" {
			t.Error("the TTL is gone")
		}

		put(t, s, "/v1/kv/list", "[1]")
		put(t, s, "/v1/kv/full", sized(api.DefaultMaxValueBytes))
		add := func(key, field string) string {
			return fmt.Sprintf(`{"op":"add","key":%q,"field":%q,"by":1}`, key, field)
		}
		wantFailure(t, s, api.FailedBound, `field "/n" of key "doc" would give a sum above max 0`, `{"op":"add","key":"doc","field":"/n","by":1,"max":0}`)
		wantFailure(t, s, api.FailedOverflow, `field "/last"`, add("doc", "/last"))
		wantFailure(t, s, api.FailedNotANumber, `field "/big"`, add("doc", "/n"), add("doc", "/big"))
		wantFailure(t, s, api.FailedAbsent, `field "/x/y"`, add("doc", "/x/y"))
		wantFailure(t, s, api.FailedAbsent, "array element", add("list", "/1"))
		wantFailure(t, s, api.FailedAbsent, "put or patch", add("none", "/n"))
		wantFailure(t, s, api.FailedAbsent, "an object", `{"op":"put","key":"none","json":{}}`, add("none", "/x/y"))
		wantFailure(t, s, api.FailedAbsent, "put it first", `{"op":"patch","key":"none","json":{}}`)
		wantFailure(t, s, api.FailedNotJSON, "is not a JSON object", `{"op":"patch","key":"list","json":{}}`)
		wantFailure(t, s, api.FailedNotJSON, "not JSON", `{"op":"put","key":"none","value":"text"}`, add("none", "/n"))
		wantFailure(t, s, api.FailedTooLarge, "size of a value", add("full", "/n"))
		wantFailure(t, s, api.FailedTooLarge, "128 levels", `{"op":"patch","key":"doc","json":`+nested(129)+`}`)
		wantValue(t, s, "doc", doc)
		wantValue(t, s, "none", "")

		for _, body := range []string{
			`{"then":[` + strings.Repeat(`,{"op":"patch","key":"full","json":{}}`, 9)[1:] + `]}`,
			`{"if":[` + strings.Repeat(`,{"key":"full","field":"/a","exists":true}`, 9)[1:] + `],"then":[]}`,
		} {
			if w := do(t, s, post(body)); w.Code != http.StatusRequestEntityTooLarge {
				t.Errorf("%.60s reads 9 MiB: status %d: %s", body, w.Code, w.Body)
			}
		}
	})
}

// TestRefusalsOfFieldsAndJournals shows that each refusal names its place and its remedy, and that nothing runs.
func TestRefusalsOfFieldsAndJournals(t *testing.T) {
	cond := func(members string) call { return post(`{"if":[{"key":"k",` + members + `}],"then":[]}`) }
	op := func(kind, members string) call { return then(`{"op":"` + kind + `","key":"j/{7}",` + members + `}`) }
	batch := func(op string) call { return call{method: "POST", target: api.PathBatch, body: `{"ops":[` + op + `]}`} }
	const entry = `{"op":"append","key":"j/{7}","value":""}`
	var includes []string
	for i := range 17 {
		includes = append(includes, fmt.Sprintf(`"m%d":"{7}"`, i))
	}
	for _, c := range []struct {
		call          call
		where, detail string
	}{
		{cond(`"field":"customer.name","exists":true`), "/if/0/field", `write "/customer/name"`},
		{cond(`"field":"","exists":true`), "/if/0/field", `such as "/status"`},
		{cond(`"field":"` + strings.Repeat("/a", 17) + `","exists":true`), "/if/0/field", "the limit is 16"},
		{cond(`"field":"/` + strings.Repeat("a", 256) + `","exists":true`), "/if/0/field", "the limit is 256"},
		{cond(`"field":"/a","value":"new"`), "/if/0/value", `"json":"new"`},
		{cond(`"field":"/a"`), "/if/0", "json, exists, min or max"},
		{cond(`"field":"/a","version":1`), "/if/0/version", "whole key"},
		{cond(`"json":1`), "/if/0/json", "needs a field"},
		{cond(`"field":"/a","json":1.0`), "/if/0/json", "integer"},
		{cond(`"field":"/a","json":{}`), "/if/0/json", "string"},
		{cond(`"field":"/a","json":1,"exists":true`), "/if/0/json", "exists"},
		{cond(`"min":2,"max":1`), "/if/0/min", "above max"},
		{cond(`"max":1,"exists":true`), "/if/0/max", "cannot be combined"},
		{post(`{"if":[{"lock":"l","token":1,"field":"/a"}],"then":[]}`), "/if/0/field", "not to locks"},
		{op("add", `"field":"stock","by":1`), "/then/0/field", `write "/stock"`},
		{op("add", `"field":"/a","by":1,"ttl":"1s"`), "/then/0/ttl", "use a touch"},
		{op("patch", `"value":"{}"`), "/then/0/value", "as json"},
		{op("patch", `"json":[{"op":"remove","path":"/a"}]`), "/then/0/json", "JSON Patch"},
		{op("patch", `"json":{"o":{"a":1,"\u0061":2}}`), "/then/0/json", "twice"},
		{op("patch", `"json":{},"ttl":"1s"`), "/then/0/ttl", "does not apply"},
		{then(`{"op":"patch","key":"k"}`), "/then/0/json", "is missing"},
		{then(`{"op":"append","key":"ledger","value":""}`), "/then/0/key", "complete {tag}"},
		{then(`{"op":"append","key":"{7}` + strings.Repeat("k", 1002) + `","value":""}`), "/then/0/key", "at most 1004 bytes"},
		{op("append", `"value":"{}","stamp":"at"`), "/then/0/value", "as json"},
		{op("append", `"json":[],"stamp":"at"`), "/then/0/json", "object"},
		{op("append", `"json":{},"stamp":""`), "/then/0/stamp", `such as "at"`},
		{op("append", `"json":{},"include":{"a":"acct/{8}"}`), "/then/0/include", "{tag} of the journal"},
		{op("append", `"json":{},"include":{"a":""}`), "/then/0/include/a", "must be a key"},
		{op("append", `"json":{},"include":{"a":"{7}","a":"{7}"}`), "/then/0/include/a", "twice"},
		{op("append", `"json":{"a":1},"include":{"a":"{7}"}`), "/then/0/json", "twice"},
		{op("append", `"json":{},"include":{"a":"{7}"},"stamp":"a"`), "/then/0/stamp", "twice"},
		{op("append", `"json":{},"include":{`+strings.Join(includes, ",")+`}`), "/then/0/include/m16", "at most 16"},
		{op("append", `"value":"","keepttl":true`), "/then/0/keepttl", "does not apply"},
		{then(strings.Repeat(","+entry, 129)[1:]), "transaction", "129 appends"},
		{then(strings.Repeat(`,{"op":"list","prefix":"{8}"}`, 17)[1:], entry), "transaction", "17 ranges"},
		{then(entry, `{"op":"list","prefix":"j/{7}/"}`), "/then/1/prefix", "writes in this range"},
		{then(entry, `{"op":"delete","prefix":"j/{7}/0"}`), "/then/1/prefix", "writes in this range"},
		{batch(entry), "/ops/0/op", "need a transaction"},
		{batch(`{"op":"patch","key":"k","json":{}}`), "/ops/0/op", "need a transaction"},
		{batch(`{"op":"put","key":"k","json":{},"stamp":"at"}`), "/ops/0/stamp", "unknown"},
	} {
		txns := &fakeTxns{}
		p := problem(t, "POST", do(t, txnServer(t, txns), c.call))
		status := http.StatusBadRequest
		if c.where == "transaction" {
			status = http.StatusRequestEntityTooLarge
		}
		if p.Status != status || p.Where != c.where || !strings.Contains(p.Detail, c.detail) || txns.count() != 0 {
			t.Errorf("%.150s: status %d at %s: %s", c.call.body, p.Status, p.Where, p.Detail)
		}
	}
}

func TestFieldsAndJournalsNameThePendingUpgrade(t *testing.T) {
	s := txnServer(t, answering(nil, &txn.Error{Err: txn.ErrUpgradePending}))
	for _, c := range []call{
		then(`{"op":"append","key":"{7}","value":""}`), then(`{"op":"add","key":"k","field":"/n","by":1}`), patch("k", "{}"),
		post(`{"if":[{"key":"k","min":1}],"then":[]}`), post(`{"if":[{"key":"k","field":"/a","exists":true}],"then":[]}`),
	} {
		if p := problem(t, c.method, do(t, s, c)); p.Code != api.CodeUpgradePending || !strings.Contains(p.Detail, "ringkv upgrade finish") {
			t.Errorf("%s: %+v", c.body, p)
		}
	}
}
