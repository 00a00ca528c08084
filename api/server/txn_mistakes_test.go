package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestBranchThatAddsToAJournalsKey(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		put(t, s, "/v1/kv/acct%7B7%7D", "500")
		const (
			add      = `{"op":"add","key":"acct{7}","by":-60}`
			addField = `{"op":"add","key":"acct{7}","field":"/n","by":1}`
			entry    = `{"op":"append","key":"acct{7}","value":"paid"}`
			get      = `{"op":"get","key":"acct{7}"}`
			holds    = `{"if":[{"key":"acct{7}","exists":true}],`
		)
		for body, where := range map[string]string{
			`{"then":[` + add + `,` + entry + `]}`:                             "/then/1/key",
			`{"then":[` + entry + `,` + get + `,` + add + `]}`:                 "/then/0/key",
			`{"then":[` + addField + `,` + entry + `]}`:                        "/then/1/key",
			holds + `"then":[` + get + `],"else":[` + add + `,` + entry + `]}`: "/else/1/key",
		} {
			w := do(t, s, post(body))
			if p := problem(t, "POST", w); w.Code != http.StatusBadRequest || p.Where != where || !strings.Contains(p.Detail, "a key of its own") {
				t.Errorf("%s: %+v", body, p)
			}
			batch := call{method: "POST", target: api.PathTxnBatch, body: `{"txns":[{"txn":` + body + `}]}`}
			if got := do(t, s, batch).Body.String(); !strings.Contains(got, "a key of its own") {
				t.Errorf("%s in a batch: %q", body, got)
			}
		}
		commit(t, s, post(holds+`"then":[`+add+`],"else":[`+entry+`]}`)) // only one branch runs
		commit(t, s, then(add, `{"op":"append","key":"acct{7}/log","value":"paid"}`))
		wantValue(t, s, "acct%7B7%7D", "380")
	})
}

func TestErrorsNameAByteOrderMark(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		const mark = "\ufeff"
		put(t, s, "/v1/kv/%7Bk%7D", mark+`{"mode":"live","n":4}`)
		test := func(condition string) call { return post(`{"if":[{"key":"{k}",` + condition + `}],"then":[]}`) }
		for _, c := range []call{
			test(`"field":"/mode","json":"live"`), test(`"field":"/n","exists":true`), test(`"field":"/x","exists":false`), test(`"field":"/n","min":1`),
			then(`{"op":"add","key":"{k}","field":"/n","by":1}`),
			then(`{"op":"patch","key":"{k}","json":{}}`),
			then(`{"op":"append","key":"{k}log","json":{},"include":{"doc":"{k}"}}`),
			{method: "PATCH", target: "/v1/kv/%7Bk%7D", body: "{}"},

			post(mark + `{"then":[]}`),
			then(`{"op":"patch","key":"a","json":` + mark + `{}}`),
			{method: "PATCH", target: "/v1/kv/a", body: mark + "{}"},
			{method: "PATCH", target: "/v1/kv/a", body: "\xff\xfe{\x00}\x00"},
			{method: "POST", target: api.PathTxnBatch, body: mark + `{"txns":[]}`},
		} {
			if p := problem(t, c.method, do(t, s, c)); !strings.Contains(p.Detail, "byte order mark") {
				t.Errorf("%s %q: %s", c.method, c.body, p.Detail)
			}
		}
	})
}
