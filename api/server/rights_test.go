package server_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
)

// The names of the tokens that have a right. All requests of the table are for keys that begin with a/.
const (
	anyToken  = "other read write both append read+append write+append monitor backup read+backup admin"
	readers   = "read both read+append read+backup admin"
	writers   = "write both write+append admin"
	readWrite = "both admin"
	appenders = "both append read+append write+append admin"
	monitors  = "monitor admin"
	archivers = "backup read+backup admin"
	admins    = "admin"
)

// withTokensOfAllKinds gives a server the tokens of anyToken. The text of each is its name.
func withTokensOfAllKinds() server.Option {
	own, other := []string{"a/"}, []string{"a/z", "b/"}
	stored := &memoryTokens{byKey: make(map[[32]byte]api.Token)}
	for name, token := range map[string]api.Token{
		"other": {Read: other, Write: other, Append: other}, "read": {Read: own}, "write": {Write: own}, "both": {Read: own, Write: own},
		"append": {Append: own}, "read+append": {Read: own, Append: own}, "write+append": {Write: own, Append: own},
		"monitor": {Monitor: true}, "backup": {Backup: true}, "read+backup": {Read: own, Backup: true}, "admin": {Admin: true},
	} {
		token.ID, token.Name = name, name
		stored.byKey[sha256.Sum256([]byte(name))] = token
	}
	return server.WithTokens(stored)
}

func knowsOperator() server.Config {
	return server.Config{Authenticate: func(c string) bool { return c == "operator" }}
}

// rightsRow is a request for an operation of openapi.yaml, and who may send it. A row for GET stands for HEAD too.
type rightsRow struct{ may, operation, query, header, body string }

func (r *rightsRow) call(method, token string) call {
	_, path, _ := strings.Cut(r.operation, " ")
	c := call{method: method, body: r.body, header: []string{"Authorization: Bearer " + token}}
	c.target = strings.NewReplacer("indexes/{name}", "indexes/x", "{key}", "a/1", "{name}", "a/1", "{id}", "1", "{file}", "file").Replace(path)
	c.target += r.query
	if r.header != "" {
		c.header = append(c.header, r.header)
	}
	return c
}

func rightsOfKeys() []rightsRow {
	batch := func(may, op string) rightsRow {
		return rightsRow{may: may, operation: "POST /v1/batch", body: `{"ops":[` + op + `]}`}
	}
	txn := func(may, members string) rightsRow {
		return rightsRow{may: may, operation: "POST /v1/txn", body: "{" + members + "}"}
	}
	const get, put = `{"op":"get","key":"a/1"}`, `{"op":"put","key":"a/1","value":""}`
	const entry, expiring = `{"op":"append","key":"a/{t}","value":""}`, `{"op":"append","key":"a/{t}","value":"","ttl":"1h"}`
	const mayExpire = "both write+append admin"
	return []rightsRow{
		{may: readers, operation: "GET /v1/kv/{key}"},
		{may: writers, operation: "PUT /v1/kv/{key}"},
		{may: readWrite, operation: "PUT /v1/kv/{key}", header: `If-Match: "1"`},
		{may: readWrite, operation: "PUT /v1/kv/{key}", header: "If-None-Match: *"},
		{may: readWrite, operation: "PATCH /v1/kv/{key}", body: "{}"},
		{may: writers, operation: "DELETE /v1/kv/{key}"},
		{may: readWrite, operation: "DELETE /v1/kv/{key}", header: `If-Match: "1"`},
		{may: readers, operation: "GET /v1/kv", query: "?prefix=a/"},
		{may: readers, operation: "GET /v1/kv", query: "?prefix=a/", header: "Accept: " + api.TypeNDJSON},
		{may: admins, operation: "GET /v1/kv", query: "?start=a/"},
		{may: readers, operation: "POST /v1/indexes/{name}/query"},
		{may: readers, operation: "POST /v1/list", body: `{"prefix":"a/"}`},
		{may: readers, operation: "POST /v1/totals", body: `{"prefix":"a/"}`},
		{may: readers, operation: "POST /v1/totals", body: `{"index":"x"}`},
		{may: admins, operation: "POST /v1/totals", body: `{"start":"a/"}`},
		{may: readers, operation: "GET /v1/watch", query: "?prefix=a/"},
		{may: readers, operation: "GET /v1/watch", query: "?key=a/1"},
		{may: admins, operation: "GET /v1/watch", query: "?prefix=a"},
		{may: readers, operation: "GET /v1/locks/{name}"},
		{may: writers, operation: "POST /v1/locks/{name}", body: `{"owner":"a"}`},
		{may: writers, operation: "PUT /v1/locks/{name}", query: "?token=1", body: "{}"},
		{may: writers, operation: "DELETE /v1/locks/{name}", query: "?token=1"},
		batch(readers, get),
		batch(writers, put),
		batch(writers, `{"op":"delete","key":"a/1"}`),
		batch(readWrite, `{"op":"delete","key":"a/1","if_version":1}`),
		{may: readers, operation: "POST /v1/batch/txn", body: txnBatchOf([]string{`{"then":[` + get + `]}`}).body},
		{may: writers, operation: "POST /v1/batch/txn", body: txnBatchOf([]string{`{"then":[` + put + `]}`}).body},
		txn(readers, `"then":[`+get+`]`),
		txn(writers, `"then":[`+put+`]`),
		txn(writers, `"then":[{"op":"delete","key":"a/1"}]`),
		txn(writers, `"then":[{"op":"touch","key":"a/1"}]`),
		txn(readWrite, `"then":[{"op":"add","key":"a/1","by":1}]`),
		txn(readWrite, `"if":[{"key":"a/1","exists":true}],"then":[`+put+`]`),
		txn(readWrite, `"if":[{"lock":"a/1","token":1}],"then":[`+put+`]`),
		txn(readWrite, `"if":[{"prefix":"a/{t}","count":{"max":1}}],"then":[`+put+`]`),
		txn(readWrite, `"if":[{"key":"a/1","exists":true}],"then":[`+get+`],"else":[`+put+`]`),
		txn(readers, `"then":[{"op":"list","prefix":"a/{t}","limit":1}]`),
		txn(readWrite, `"then":[{"op":"delete","prefix":"a/{t}"}]`),
		{may: anyToken, operation: "POST /v1/reservations", body: `{"keys":[{"key":"a/1"},{"prefix":"a/{t}"}]}`},
		{may: appenders, operation: "POST /v1/batch/txn", body: txnBatchOf([]string{`{"then":[` + entry + `]}`}).body},
		{may: mayExpire, operation: "POST /v1/batch/txn", body: txnBatchOf([]string{`{"then":[` + expiring + `]}`}).body},
		txn(appenders, `"then":[`+entry+`]`),
		txn(appenders, `"then":[{"op":"append","key":"a/{t}/000000000000000001","json":{},"stamp":"at"}]`),
		txn(mayExpire, `"then":[{"op":"append","key":"a/{t}/0000000000000000001","value":""}]`),
		txn(mayExpire, `"then":[`+entry+`,`+expiring+`]`),
		txn("both read+append admin", `"if":[{"key":"a/{t}","value":"1"}],"then":[`+entry+`],"else":[`+entry+`]`),
		txn(readWrite, `"if":[{"key":"a/{t}","value":"1"}],"then":[`+entry+`],"else":[`+expiring+`]`),
		txn("both read+append admin", `"then":[{"op":"append","key":"a/{t}","json":{},"include":{"n":"a/{t}/n"}}]`),
		txn(admins, `"then":[{"op":"append","key":"a/{t}","json":{},"include":{"n":"a/{t}/n","m":"b/{t}"}}]`),
		txn(readWrite, `"then":[{"op":"patch","key":"a/1","json":{}}]`),
		txn(readWrite, `"then":[{"op":"add","key":"a/1","field":"/n","by":1}]`),
		txn(readWrite, `"if":[{"key":"a/1","field":"/n","json":1}],"then":[`+put+`]`),
		txn(readers, `"if":[{"key":"a/1","min":1}],"then":[]`),
	}
}

func rightsOfOtherOperations() (rows []rightsRow) {
	for may, operations := range map[string][]string{
		anyToken: {
			"GET /healthz", "GET /readyz", "GET /openapi.yaml", "GET /v1/cluster", "GET /v1/ring", "GET /v1/ring/locate", "GET /v1/auth/self",
			"GET /v1/txn/{id}", "DELETE /v1/reservations/{id}", "GET /v1/indexes", "GET " + api.PathGroups, "GET /ui/{file}", "GET /ui", "GET /",
		},
		monitors: {
			"GET " + api.PathMoves, "GET " + api.PathProblems, "GET " + api.PathStats, "GET " + api.PathHot, "POST " + api.PathPlan, "GET /metrics",
			"GET " + api.PathVacuum,
		},
		archivers: {"POST /v1/admin/backup", "POST /v1/admin/changes", "PUT /v1/admin/archives/{name}"},
		admins: {
			"POST /v1/admin/nodes/{id}/drain", "DELETE /v1/admin/nodes/{id}/drain", "POST /v1/admin/nodes/{id}/remove", "PUT " + api.PathReplicas,
			"POST " + api.PathVacuum, "DELETE " + api.PathVacuum,
			"POST " + api.PathRegroup, "PUT /v1/indexes/{name}", "DELETE /v1/indexes/{name}",
			"POST /v1/admin/upgrade/hold", "DELETE /v1/admin/upgrade/hold", "POST /v1/admin/upgrade/finish",
			"GET /v1/admin/lost", "DELETE /v1/admin/lost/{id}", "GET /v1/auth/tokens", "POST /v1/auth/tokens", "DELETE /v1/auth/tokens/{id}",
			"PUT /v1/auth/tokens/{id}/limit",
			"DELETE /v1/admin/archives/{name}",
			"GET " + api.PathStandby, "POST " + api.PathStandby, "PUT " + api.PathStandby, "POST " + api.PathPromote,
			"PUT " + api.PathSuspension, "DELETE " + api.PathSuspension,
			"GET " + api.PathSwitchover, "POST " + api.PathSwitchover, "PUT " + api.PathSwitchover, "DELETE " + api.PathSwitchover,
			"POST /v1/admin/restore", "DELETE /v1/admin/restore", "GET " + api.PathDiagnostics, "GET " + api.PathProfile,
		},
	} {
		for _, operation := range operations {
			rows = append(rows, rightsRow{may: may, operation: operation})
		}
	}
	return append(rows,
		rightsRow{may: writers, operation: "PUT " + api.PathGroups, query: "?positions=a/", body: groupReport},
		rightsRow{may: writers, operation: "DELETE " + api.PathGroups, query: "?positions=a/"})
}

// TestEveryRouteNeedsItsRight sends every operation of openapi.yaml with a token of each kind. A new operation needs a row.
func TestEveryRouteNeedsItsRight(t *testing.T) {
	s := newServer(t, knowsOperator(), newFakeStore(), server.WithTransactor(&fakeTxns{}), withTokensOfAllKinds())
	rows := append(rightsOfKeys(), rightsOfOtherOperations()...)
	operations(t, document(t), func(name string, _ object) {
		method, _, _ := strings.Cut(name, " ")
		found := false
		for _, row := range rows {
			if row.operation != strings.Replace(name, "HEAD", "GET", 1) {
				continue
			}
			found = true
			for token := range strings.FieldsSeq(anyToken) {
				w := do(t, s, row.call(method, token))
				refused := w.Code == http.StatusForbidden || strings.HasPrefix(w.Body.String(), `{"results":[{"status":403,`) ||
					strings.HasPrefix(w.Body.String(), `{"index":0,"status":403,`)
				if w.Code == http.StatusUnauthorized || refused == slices.Contains(strings.Fields(row.may), token) {
					t.Errorf("%s, %+v with the token %q: status %d %.200s", method, row, token, w.Code, w.Body)
				}
			}
		}
		if !found {
			t.Errorf("%s has no row", name)
		}
	})
}

type restoringBackups struct{ server.Backups }

func (restoringBackups) Restoring() bool { return true }

func TestNoRouteOfKeysServesDuringARestore(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore(), server.WithTransactor(&fakeTxns{}), server.WithBackups(restoringBackups{}))
	for _, row := range rightsOfKeys() {
		method, _, _ := strings.Cut(row.operation, " ")
		if w := do(t, s, row.call(method, "")); !strings.Contains(w.Body.String(), `"code":"`+string(api.CodeOf(api.ErrRestoring))+`"`) {
			t.Errorf("%+v: status %d %s", row, w.Code, w.Body)
		}
	}
}

func TestOnlyBearerAndBasicCarryAToken(t *testing.T) {
	s := newServer(t, knowsOperator(), newFakeStore())
	if w := do(t, s, call{method: "GET", target: api.PathCluster, header: []string{"Authorization: Digest operator"}}); w.Code != http.StatusUnauthorized {
		t.Errorf("status %d", w.Code)
	}
}

// Otherwise a token would get the stored results of another one, and its own write would be left out.
func TestTokensShareNoIdempotencyKeys(t *testing.T) {
	txns := &fakeTxns{}
	s := newServer(t, knowsOperator(), newFakeStore(), server.WithTransactor(txns), withTokensOfAllKinds())
	for _, row := range []rightsRow{
		{operation: "POST /v1/txn", body: `{"then":[{"op":"delete","key":"a/1"}]}`},
		{operation: "DELETE /v1/kv/{key}"},
		{operation: "POST /v1/locks/{name}", body: `{"owner":"a"}`},
	} {
		row.header = api.HeaderIdempotencyKey + ": same"
		method, _, _ := strings.Cut(row.operation, " ")
		senders := make(map[string]string)
		for _, token := range []string{"operator", "admin", "both"} {
			before := txns.count()
			if w := do(t, s, row.call(method, token)); txns.count() == before {
				t.Fatalf("%s with the token %q ran no transaction: %d %s", row.operation, token, w.Code, w.Body)
			}
			hash := fmt.Sprint(txns.last().IdempotencyKey.Hash)
			if other, ok := senders[hash]; ok {
				t.Errorf("%s: the tokens %q and %q share a key", row.operation, other, token)
			}
			senders[hash] = token
		}
	}
}

// failingTokens stores no token.
type failingTokens struct{ *memoryTokens }

func (failingTokens) CreateToken(context.Context, [32]byte, string, api.Token, time.Duration) (api.Token, error) {
	return api.Token{}, api.ErrUnavailable
}

func TestTokenIsCreatedAsAskedForOrNotAtAll(t *testing.T) {
	s := newServer(t, knowsOperator(), newFakeStore(), server.WithTokens(failingTokens{}))
	create := func(body string) *httptest.ResponseRecorder {
		return do(t, s, call{method: "POST", target: api.PathTokens, body: body, header: []string{"Authorization: Bearer operator"}})
	}
	for _, c := range []struct {
		body string
		want int // 0: 400
	}{
		{`{"name":"x","admin":true}`, http.StatusServiceUnavailable},
		{`{"name":"x","admin":true,"ttl":60}`, 0},
		{`{"name":"x","admin":true,"expires":"1h"}`, 0},
		{`{"name":"x","admin":true}{"ttl":"1h"}`, 0},
		{`{"admin":true}`, 0},
		{`{"name":"x","append":["a"]}`, http.StatusServiceUnavailable},
		{`{"name":"x","append":[]}`, 0},
		{`{"name":"x","backup":true}`, http.StatusServiceUnavailable},
		{`{"name":"x","backup":false}`, 0},
		{`{"name":"x","read":["a"],"append":[` + strings.Repeat(`"a",`, api.MaxTokenPrefixes-1) + `"a"]}`, 0},
		{`{"name":"x","append":["` + strings.Repeat("a", api.MaxKeyBytes+1) + `"]}`, http.StatusRequestEntityTooLarge},
		{`{"name":"` + strings.Repeat("x", api.MaxTokenNameBytes+1) + `","admin":true}`, 0},
		{`{"name":"x","read":[` + strings.Repeat(`"a",`, api.MaxTokenPrefixes) + `"a"]}`, 0},
		{`{"name":"x","write":["` + strings.Repeat("a", api.MaxKeyBytes+1) + `"]}`, http.StatusRequestEntityTooLarge},
	} {
		if w := create(c.body); w.Code != cmp.Or(c.want, http.StatusBadRequest) {
			t.Errorf("%.60s: %d %s", c.body, w.Code, w.Body)
		}
	}
}
