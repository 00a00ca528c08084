package server_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func managedPut(key, value, contentType string) string {
	return fmt.Sprintf(`{"op":"put","key":%q,"value":%q,"content_type":%q,"managed":true}`, key, value, contentType)
}

func appendTo(key string) string { return `{"op":"append","key":"` + key + `","value":"x"}` }

// wantRefusal sends a request that must get a 409.
func wantRefusal(t *testing.T, s http.Handler, c call, code api.Code, detail string) {
	t.Helper()
	w := do(t, s, c)
	if w.Code != http.StatusConflict {
		t.Errorf("%s %s %s: status %d: %s", c.method, c.target, c.body, w.Code, w.Body)
		return
	}
	if p := problem(t, c.method, w); p.Code != code || !strings.Contains(p.Detail, detail) || p.Retryable || p.Outcome != api.Aborted {
		t.Errorf("%s %s %s: got %+v, want %s with %q", c.method, c.target, c.body, p, code, detail)
	}
}

func TestEveryOrdinaryWriteOfAProtectedKeyIsRefused(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		commit(t, s, then(appendTo("j/{7}"), managedPut("at/{7}", "1", keyformat.TypePosition), managedPut("{g}", "1", keyformat.TypeGroup)))
		for key, detail := range map[string]string{
			"j/{7}":  `"j/{7}" is a journal's counter: use append, or "ringkv journal delete"`,
			"at/{7}": `"at/{7}" is a key of a consumer group: use "ringkv group skip"`,
			"{g}":    `"{g}" is a key of a consumer group`,
		} {
			path := api.PathKV + "/" + key
			calls := []call{
				{method: "PUT", target: path, body: "0"}, {method: "PUT", target: path + "?ttl=1s", body: "1"},
				{method: "DELETE", target: path}, {method: "PATCH", target: path, body: "{}"},
			}
			for _, op := range []string{
				`"put","value":"0"`, `"delete"`, `"touch"`, `"touch","ttl":"1s"`, `"add","by":1`, `"add","field":"/n","by":1`, `"patch","json":{}`,
			} {
				op = `{"op":` + op + `,"key":"` + key + `"}`
				calls = append(calls, then(`{"op":"put","key":"other","value":"1"}`, op),
					post(`{"if":[{"key":"other","exists":true}],"then":[],"else":[`+op+`]}`),
					then(managedPut("other", "1", keyformat.TypePosition), op))
			}
			for i, c := range calls {
				wantRefusal(t, s, c, api.CodeProtected, detail)
				c.header = []string{fmt.Sprintf("Idempotency-Key: %x-%d", key, i)}
				wantRefusal(t, s, c, api.CodeProtected, detail)
				wantRefusal(t, s, c, api.CodeProtected, detail) // from the stored response
			}
			wantRefusal(t, s, then(`{"op":"delete","prefix":"`+key+`"}`), api.CodeProtected, `the range with prefix "`+key+`" contains`)
			wantRefusal(t, s, post(`{"managed":true,"then":[{"op":"touch","key":"`+key+`","ttl":"1s"}]}`), api.CodeProtected, detail)
			for _, c := range []call{
				{method: "POST", target: api.PathBatch, body: `{"ops":[{"op":"put","key":"` + key + `","value":"0"}]}`},
				{method: "POST", target: api.PathBatch, body: `{"ops":[{"op":"delete","key":"` + key + `"}]}`},
				txnBatchOf([]string{`{"then":[{"op":"delete","key":"` + key + `"}]}`}),
			} {
				if w := do(t, s, c); !strings.Contains(w.Body.String(), `"code":"protected"`) {
					t.Errorf("%s: status %d: %s", c.body, w.Code, w.Body)
				}
			}
			time.Sleep(time.Minute)
			wantValue(t, s, key, "1")
		}
		wantValue(t, s, "other", "")
		wantValue(t, s, entryKey(1), "x")
	})
}

func TestOrdinaryWriteCreatesNoProtectedKey(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		for _, contentType := range []string{keyformat.AdoptedID.CounterType(), keyformat.TypePosition, keyformat.TypeGroup} {
			typed := `"key":"j/{7}","value":"1","content_type":"` + contentType + `"}`
			for _, c := range []call{
				{method: "PUT", target: api.PathKV + "/j/{7}", header: []string{"Content-Type: " + contentType}},
				then(`{"op":"put",` + typed), then(`{"op":"append",` + typed), post(`{"managed":true,"then":[{"op":"append",` + typed + `]}`),
			} {
				wantRefusal(t, s, c, api.CodeProtected, `the content type for "j/{7}" is reserved`)
			}
			if w := do(t, s, call{method: "POST", target: api.PathBatch, body: `{"ops":[{"op":"put","managed":true,` + typed + `]}`}); w.Code != 400 {
				t.Errorf("a managed put in a batch: status %d: %s", w.Code, w.Body)
			}
		}
		wantValue(t, s, "j/{7}", "")
	})
}

func TestJournalGetsANewIDEachTimeItBegins(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s, seen := serveTxns(t), map[string]bool{keyformat.AdoptedID.CounterType(): true}
		typeOf := func() string {
			return do(t, s, call{method: "GET", target: "/v1/kv/j/{7}"}).Header().Get("Content-Type")
		}
		for range 3 {
			commit(t, s, then(appendTo("j/{7}")))
			first := typeOf()
			commit(t, s, then(appendTo("j/{7}")))
			if !keyformat.IsCounter(first) || seen[first] || typeOf() != first {
				t.Fatalf("the counter has the type %q and then %q, after %v", first, typeOf(), seen)
			}
			for other := range seen {
				p := problem(t, "POST", do(t, s, post(`{"if":[{"key":"j/{7}","content_type":"`+other+`"}],"then":[]}`)))
				if p.Code != api.CodeConditionFailed || !strings.Contains(p.Detail, "has another content type") {
					t.Errorf("a condition on %q: %+v", other, p)
				}
			}
			seen[first] = true
			condition := `"if":[{"key":"j/{7}","content_type":"` + first + `"}]`
			commit(t, s, post(`{`+condition+`,"then":[]}`)) // without a log entry
			commit(t, s, post(`{"managed":true,`+condition+`,"then":[{"op":"delete","prefix":"j/{7}"}]}`))
		}
	})
}

func TestAppendsAcrossTheRiseOfTheLevel(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Expect: 1, Partitions: 4, FoundingLevel: feature.Oldest})
		txns := wholenode.StartTxns(n, slog.New(slog.DiscardHandler))
		t.Cleanup(txns.Close)
		s := groupServer{Server: nodeServer(t, withOperator(), n, txns), t: t}
		run := func(token string, status int, text string, ops ...string) {
			t.Helper()
			s.want(token, "POST", api.PathTxn, then(ops...).body, status, text)
		}
		wantCounter := func(key, value, contentType string) {
			t.Helper()
			w := do(t, s, call{method: "GET", target: "/v1/kv/" + key, header: []string{"Authorization: Bearer operator"}})
			if got := w.Header().Get("Content-Type"); w.Body.String() != value || got != contentType {
				t.Errorf("%s is %s of type %s, want %s of type %s", key, w.Body, got, value, contentType)
			}
		}
		var till struct{ Token string }
		securedNode{t: t, s: s.Server}.ask("operator", "POST", api.PathTokens, `{"name":"till","append_all":true}`, &till)
		adopted := keyformat.AdoptedID.CounterType()

		run("operator", 200, "", appendTo("{whole}"), `{"op":"touch","key":"{whole}","ttl":"1h"}`, appendTo("{reset}"),
			`{"op":"put","key":"{trimmed}","value":"500"}`, `{"op":"put","key":"{balance}","value":"500"}`,
			`{"op":"put","key":"{adopted}","value":"7","content_type":"`+adopted+`"}`, `{"op":"touch","key":"{adopted}","ttl":"1h"}`)
		wantCounter("{whole}", "1", api.TypeOctetStream)
		run("operator", 409, "upgrade_pending", managedPut("k", "", "a/b"))
		s.want("operator", "POST", api.PathTxn, `{"managed":true,"if":[{"key":"k","exists":false}],"then":[]}`, 409, "upgrade_pending")
		s.want("operator", "POST", api.PathTxn, `{"if":[{"key":"k","content_type":"a/b"}],"then":[]}`, 409, "upgrade_pending")

		s.want("operator", "POST", api.PathUpgrade+"/"+api.UpgradeFinish, "", 204, "")
		eventually(t, "the level has risen", func() bool { return n.Level() == feature.ProtectedKeys })
		s.want("operator", "PUT", "/v1/kv/{adopted}", "0", 409, `"code":"protected"`)
		run("operator", 200, "", `{"op":"add","key":"{balance}","by":0}`, `{"op":"put","key":"{reset}","value":"0"}`)
		run(till.Token, 200, "", appendTo("{whole}"), appendTo("{adopted}"))
		for token, keys := range map[string][]string{till.Token: {"{trimmed}", "{balance}"}, "operator": {"{balance}", "{reset}"}} {
			for _, key := range keys {
				detail := `"detail":"\"` + key + `\" is no journal: if it should be, run \"ringkv journal adopt\"","code":"not_a_journal"`
				run(token, 409, detail, appendTo("{whole}"), appendTo(key))
			}
		}
		run("operator", 200, "", appendTo("{trimmed}"))
		run(till.Token, 200, "", appendTo("{trimmed}"))
		time.Sleep(2 * time.Hour)
		wantCounter("{whole}", "2", adopted)
		wantCounter("{adopted}", "8", adopted)
		wantCounter("{trimmed}", "502", adopted)
		wantCounter("{balance}", "500", api.TypeOctetStream)
	})
}
