package server_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/txn"
)

// serveTxns runs a single node with transactions.
func serveTxns(t *testing.T) *server.Server {
	t.Helper()
	s, _ := nodeWithTxns(t)
	return s
}

func nodeWithTxns(t *testing.T) (*server.Server, *cluster.Node) {
	t.Helper()
	n, err := wholenode.Start(alone(t, cluster.Config{Partitions: 4}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	eventually(t, "ready", func() bool { return n.Ready(t.Context()) == nil })
	s := nodeServer(t, server.Config{}, n.Node, n.Txns)
	eventually(t, "transactions", func() bool {
		return do(t, s, call{method: "POST", target: "/v1/txn", body: `{"then":[{"op":"get","key":"x"}]}`}).Code == http.StatusOK
	})
	return s, n.Node
}

// TestWatchAfterTransaction shows that a watch has nothing that was acknowledged before it began, although a transaction is
// acknowledged before all its partitions have committed it.
func TestWatchAfterTransaction(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s, n := nodeWithTxns(t)
		for i := range 50 {
			var ops []string
			for k := range 8 {
				ops = append(ops, fmt.Sprintf(`{"op":"put","key":"w/%d","value":"%d"}`, k, i))
			}
			body := `{"then":[` + strings.Join(ops, ",") + `]}`
			if w := do(t, s, call{method: "POST", target: "/v1/txn", body: body}); w.Code != http.StatusOK {
				t.Fatal(w.Body)
			}
			w, err := n.OpenWatch(t.Context(), watch.Request{Prefix: []byte("w/")})
			if err != nil {
				t.Fatal(err)
			}
			do(t, s, call{method: "PUT", target: "/v1/kv/w/end", body: "x"})
			if e, err := w.Next(t.Context(), time.Minute); err != nil || e == nil || string(e.Key) != "w/end" {
				t.Errorf("round %d: %+v, %v", i, e, err)
			}
			w.Close()
		}
	})
}

// onceCall is a request with an idempotency key, and the response that it must get.
type onceCall struct {
	name     string
	key      string
	call     call
	status   int
	replayed bool
	want     []string // header lines
}

func (c *onceCall) run(t *testing.T, s http.Handler) {
	t.Helper()
	c.call.header = append([]string{"Idempotency-Key: " + c.key}, c.call.header...)
	w := do(t, s, c.call)
	if w.Code != c.status {
		t.Fatalf("status %d, want %d: %s", w.Code, c.status, w.Body)
	}
	if got := w.Header().Get("Idempotency-Replayed") == "true"; got != c.replayed {
		t.Errorf("replayed %t, want %t", got, c.replayed)
	}
	checkHeader(t, w.Header(), c.want)
}

// TestWritesOnce shows that a PUT or DELETE that is sent again under its idempotency key has no second effect and gets the first
// answer, also if that was a refusal, and that a different request under the key is refused.
func TestWritesOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		put := func(target, body string, header ...string) call {
			return call{method: "PUT", target: target, body: body, header: header}
		}
		del := call{method: "DELETE", target: "/v1/kv/a"}
		for _, c := range []onceCall{
			{"create", "1", put("/v1/kv/a?ttl=1h", "one", "Content-Type: text/plain"), 201, false, []string{`Etag: "1"`}},
			{"create again", "1", put("/v1/kv/a?ttl=1h", "one", "Content-Type: text/plain"), 201, true, []string{`Etag: "1"`}},
			{"another timeout", "1", put("/v1/kv/a?ttl=1h&timeout=3s", "one", "Content-Type: text/plain"), 201, true, nil},
			{"another body", "1", put("/v1/kv/a?ttl=1h", "two", "Content-Type: text/plain"), 422, false, nil},
			{"another TTL", "1", put("/v1/kv/a?ttl=2h", "one", "Content-Type: text/plain"), 422, false, nil},
			{"another type", "1", put("/v1/kv/a?ttl=1h", "one"), 422, false, nil},
			{"another condition", "1", put("/v1/kv/a?ttl=1h", "one", "Content-Type: text/plain", "If-Match: *"), 422, false, nil},
			{"another path", "1", put("/v1/kv/b?ttl=1h", "one", "Content-Type: text/plain"), 422, false, nil},
			{"another verb", "1", del, 422, false, nil},
			{"another kind", "1", call{method: "POST", target: "/v1/txn", body: `{"then":[{"op":"put","key":"a","value":"one"}]}`}, 422, false, nil},
			{"refused", "2", put("/v1/kv/a", "x", `If-Match: "7", "8"`), 412, false, []string{`Etag: "1"`}},
			{"refused again", "2", put("/v1/kv/a", "x", `If-Match: "7", "8"`), 412, true, []string{`Etag: "1"`}},
			{"no match", "3", put("/v1/kv/a", "x", `If-None-Match: "1"`), 412, false, nil},
			{"must be absent", "4", put("/v1/kv/a", "x", `If-None-Match: *`), 412, false, nil},
			{"replace", "5", put("/v1/kv/a", "two", `If-Match: "7", "1"`, `If-None-Match: "9"`), 200, false, nil},
			{"replace again", "5", put("/v1/kv/a", "two", `If-Match: "7", "1"`, `If-None-Match: "9"`), 200, true, nil},
			{"delete", "6", del, 204, false, []string{"Ringkv-Existed: true"}},
			{"delete again", "6", del, 204, true, []string{"Ringkv-Existed: true"}},
			{"delete nothing", "7", del, 204, false, []string{"Ringkv-Existed: false"}},
			{"empty key", "", del, 400, false, nil},
		} {
			t.Log(c.name)
			c.run(t, s)
		}
		if w := do(t, s, call{method: "GET", target: "/v1/kv/a"}); w.Code != http.StatusNotFound {
			t.Errorf("at the end: %d %s", w.Code, w.Body)
		}
	})
}

// TestWriteOnceKeepsTypeAndTTL shows that a key written under an idempotency key is like one written without.
func TestWriteOnceKeepsTypeAndTTL(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		for _, header := range [][]string{{"Content-Type: text/plain"}, {"Content-Type: text/plain", "Idempotency-Key: k"}} {
			put(t, s, "/v1/kv/a?ttl=1h", "one", header...)
			put(t, s, "/v1/kv/a?keepttl=true", "two", header[0])
			w := do(t, s, call{method: "GET", target: "/v1/kv/a"})
			checkHeader(t, w.Header(), []string{"Content-Type: text/plain"})
			if ttl := w.Header().Get("Ringkv-Ttl-Ms"); !strings.HasPrefix(ttl, "35") && !strings.HasPrefix(ttl, "36") || w.Body.String() != "two" {
				t.Errorf("%v: %q, TTL %s", header, w.Body, ttl)
			}
		}
	})
}

// acquire requests a lock under an idempotency key, and returns the response with its token.
func acquireOnce(t *testing.T, s http.Handler, name, key, body string) (*httptest.ResponseRecorder, string) {
	t.Helper()
	w := do(t, s, call{method: "POST", target: "/v1/locks/" + name, body: body, header: []string{"Idempotency-Key: " + key}})
	_, token, _ := strings.Cut(w.Body.String(), `"token":`)
	token, _, _ = strings.Cut(token, ",")
	return w, token
}

// TestLockOnce shows that a lock is not held against the one who asked for it twice under one key, and that the key does not acquire it
// a second time after it was released.
func TestLockOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		const body = `{"owner":"o","ttl":"10m"}`
		first, token := acquireOnce(t, s, "m", "k", body)
		again, same := acquireOnce(t, s, "m", "k", body)
		if first.Code != 201 || again.Code != 201 || token == "" || token != same {
			t.Fatalf("%d %s, then %d %s", first.Code, first.Body, again.Code, again.Body)
		}
		checkHeader(t, first.Header(), []string{"-Idempotency-Replayed"})
		checkHeader(t, again.Header(), []string{"Idempotency-Replayed: true"})
		for name, c := range map[string]struct {
			lock, key, body string
			status          int
		}{
			"another key":   {"m", "other", body, 423},
			"another owner": {"m", "k", `{"owner":"p","ttl":"10m"}`, 422},
			"another lock":  {"n", "k", body, 422},
		} {
			if w, _ := acquireOnce(t, s, c.lock, c.key, c.body); w.Code != c.status {
				t.Errorf("%s: %d %s", name, w.Code, w.Body)
			}
		}
		if w := do(t, s, call{method: "GET", target: "/v1/locks/n"}); w.Code != 404 {
			t.Errorf("a refused request has acquired a lock: %s", w.Body)
		}
		if w := do(t, s, call{method: "DELETE", target: "/v1/locks/m?token=" + token}); w.Code != 204 {
			t.Fatalf("release: %d %s", w.Code, w.Body)
		}
		late, _ := acquireOnce(t, s, "m", "k", body)
		if p := problem(t, "POST", late); p.Code != api.CodeLockLost || !strings.Contains(p.Detail, "take a new key") {
			t.Errorf("after the release: %+v", p)
		}
		if w, next := acquireOnce(t, s, "m", "other", body); w.Code != 201 || next == token {
			t.Errorf("a key that was refused before: %d %s", w.Code, w.Body)
		}
	})
}

// TestLockOnceWhileWaiting shows that two requests under one key share one place in the queue, and that the earlier one is told so.
func TestLockOnceWhileWaiting(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		_, token := acquireOnce(t, s, "m", "holder", `{"owner":"o","ttl":"10m"}`)
		waiters := func(n string) func() bool {
			return func() bool {
				return strings.Contains(do(t, s, call{method: "GET", target: "/v1/locks/m"}).Body.String(), `"waiters":`+n)
			}
		}
		const body = `{"owner":"p","ttl":"10m","wait":"10m"}`
		first, second := make(chan *httptest.ResponseRecorder, 1), make(chan *httptest.ResponseRecorder, 1)
		go func() { w, _ := acquireOnce(t, s, "m", "k", body); first <- w }()
		eventually(t, "a waiter", waiters("1"))
		go func() { w, _ := acquireOnce(t, s, "m", "k", body); second <- w }()
		if p := problem(t, "POST", <-first); p.Code != api.CodeIdempotencyInFlight || !p.Retryable {
			t.Errorf("the first: %+v", p)
		}
		if !waiters("1")() {
			t.Error("the second request does not have the place of the first")
		}
		if w := do(t, s, call{method: "DELETE", target: "/v1/locks/m?token=" + token}); w.Code != 204 {
			t.Fatalf("release: %d %s", w.Code, w.Body)
		}
		if w := <-second; w.Code != 201 {
			t.Errorf("the second: %d %s", w.Code, w.Body)
		}
	})
}

// TestLockOnceWithoutStoredToken shows that a lock is not released if its token cannot be stored: the client may have got it from another
// node meanwhile.
func TestLockOnceWithoutStoredToken(t *testing.T) {
	for _, c := range []struct {
		err  error
		code api.Code
		held int // status of the lock afterwards
	}{
		{txn.ErrUnavailable, api.CodeUnknownOutcome, 200},
		{txn.ErrIdempotencyKeyReused, api.CodeIdempotencyKeyReused, 404},
	} {
		s := newServer(t, server.Config{}, newFakeStore(), server.WithTransactor(answering(nil, &txn.Error{Err: c.err})))
		w, _ := acquireOnce(t, s, "m", "k", `{"owner":"o"}`)
		if p := problem(t, "POST", w); p.Code != c.code {
			t.Errorf("%v: %+v", c.err, p)
		}
		if w := do(t, s, call{method: "GET", target: "/v1/locks/m"}); w.Code != c.held {
			t.Errorf("%v: then the lock has status %d", c.err, w.Code)
		}
	}
}

// TestUnknownOutcomeWithKey shows that a 504 asks to send the same request again if it has an idempotency key.
func TestUnknownOutcomeWithKey(t *testing.T) {
	store := newFakeStore()
	store.before = func(_ context.Context, op string) error { return api.ErrUnknownOutcome }
	s := newServer(t, server.Config{}, store, server.WithTransactor(answering(nil, &txn.Error{ID: "t1", Err: txn.ErrUnknownOutcome})))
	for _, c := range []call{
		{method: "POST", target: "/v1/txn", body: `{"then":[{"op":"put","key":"a","value":"x"}]}`},
		{method: "PUT", target: "/v1/kv/a", body: "x"},
		{method: "DELETE", target: "/v1/kv/a"},
	} {
		for _, header := range [][]string{nil, {"Idempotency-Key: k"}} {
			c.header = header
			w := do(t, s, c)
			p := problem(t, c.method, w)
			if p.Code != api.CodeUnknownOutcome || p.Retryable != (header != nil) {
				t.Errorf("%s %s %v: %+v", c.method, c.target, header, p)
			}
		}
	}
}

// TestNewOperations shows what touch, an add with a TTL, and a put with a media type or JSON do.
func TestNewOperations(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		txn := func(ops string) *httptest.ResponseRecorder {
			return do(t, s, call{method: "POST", target: "/v1/txn", body: `{"then":[` + ops + `]}`})
		}
		for _, c := range []struct {
			name, ops   string
			status      int
			body, value string // part of the response, and the value of "a" after it
			header      []string
		}{
			{"json", `{"op":"put","key":"a","json":{"n": [1, 2]}}`, 200, `"results":[{"key":"a","version":1}]`, `{"n":[1,2]}`, []string{"Content-Type: application/json", "-Ringkv-Ttl-Ms"}},
			{"touch", `{"op":"touch","key":"a","ttl":"1h"}`, 200, `"results":[{"key":"a","version":2}]`, `{"n":[1,2]}`, []string{"Content-Type: application/json", `Etag: "2"`}},
			{"no TTL", `{"op":"touch","key":"a"}`, 200, ``, `{"n":[1,2]}`, []string{"-Ringkv-Ttl-Ms"}},
			{"media type", `{"op":"put","key":"a","value":"7","content_type":"text/plain"}`, 200, ``, `7`, []string{"Content-Type: text/plain"}},
			{"add keeps TTL and type", `{"op":"add","key":"a","by":1,"ttl":"1h"}`, 200, `"value":"8"`, `8`, []string{"Content-Type: text/plain", "-Ringkv-Ttl-Ms"}},
			{"touch nothing", `{"op":"put","key":"a","value":"x"},{"op":"touch","key":"gone","ttl":"1h"}`, 412, `"failed":[{"in":"then","index":1,"key":"gone","version":0,"code":"absent"}]`, `8`, nil},
		} {
			t.Log(c.name)
			if w := txn(c.ops); w.Code != c.status || !strings.Contains(w.Body.String(), c.body) {
				t.Fatalf("%d %s", w.Code, w.Body)
			}
			w := do(t, s, call{method: "GET", target: "/v1/kv/a"})
			if w.Body.String() != c.value {
				t.Errorf("the value is %s", w.Body)
			}
			checkHeader(t, w.Header(), c.header)
		}
		txn(`{"op":"add","key":"new","by":1,"ttl":"1h"}`)
		if w := do(t, s, call{method: "GET", target: "/v1/kv/new"}); w.Header().Get("Ringkv-Ttl-Ms") == "" {
			t.Error("a number that is new did not get the TTL")
		}
	})
}

// A request with an idempotency key is never executed without it.
func TestIdempotencyKeyDuringUpgrade(t *testing.T) {
	pending := &txn.Error{Err: txn.ErrUpgradePending}
	txns := answering(nil, pending)
	txns.recall = pending
	s := newServer(t, server.Config{}, newFakeStore(), server.WithTransactor(txns))
	for _, c := range []call{
		{method: "PUT", target: "/v1/kv/k", body: "v"},
		{method: "DELETE", target: "/v1/kv/k"},
		{method: "POST", target: "/v1/locks/l", body: `{"owner":"o"}`},
	} {
		c.header = []string{"Idempotency-Key: a"}
		if p := problem(t, c.method, do(t, s, c)); p.Code != api.CodeUpgradePending || p.Outcome != api.Aborted {
			t.Errorf("%s: %+v", c.method, p)
		}
	}
}
