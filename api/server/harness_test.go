package server_test

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/txn/service"
)

// newServer returns a Server for store, with defaults for the zero fields of cfg.
func newServer(t testing.TB, cfg server.Config, store server.Store, options ...server.Option) *server.Server {
	t.Helper()
	s, err := server.New(cfg, store, options...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// nodeServer is newServer for a cluster node. txns may be nil.
func nodeServer(t testing.TB, cfg server.Config, n *cluster.Node, txns *service.Service, options ...server.Option) *server.Server {
	t.Helper()
	s, err := server.NewForNode(cfg, n, txns, options...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// call is a request. header contains lines of the form "Name: value".
type call struct {
	method, target string
	header         []string
	body           string
}

// do passes c directly to s.
func do(t testing.TB, s http.Handler, c call) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(c.method, c.target, strings.NewReader(c.body))
	if c.body == "" {
		r.Body, r.ContentLength = http.NoBody, 0
	}
	for _, line := range c.header {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

// put stores a value and returns its tag.
func put(t testing.TB, s http.Handler, target, body string, header ...string) string {
	t.Helper()
	w := do(t, s, call{method: "PUT", target: target, body: body, header: header})
	if w.Code != http.StatusCreated && w.Code != http.StatusOK {
		t.Fatalf("PUT %s: %d %s", target, w.Code, w.Body)
	}
	return w.Header().Get("ETag")
}

// problem decodes a problem document, and checks the rules for all of them.
func problem(t testing.TB, method string, w *httptest.ResponseRecorder) *api.Problem {
	t.Helper()
	if got := w.Header().Get("Content-Type"); got != api.TypeProblem {
		t.Fatalf("status %d with Content-Type %q, body %q: want a problem", w.Code, got, w.Body)
	}
	var p api.Problem
	d := json.NewDecoder(w.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(&p); err != nil {
		t.Fatalf("decode problem: %v", err)
	}
	if p.Status != w.Code || p.Title == "" || p.Detail == "" || !strings.HasSuffix(p.Type, "#"+string(p.Code)) {
		t.Errorf("incomplete problem for status %d: %+v", w.Code, p)
	}
	if !strings.HasPrefix(p.Detail, p.Where) {
		t.Errorf("detail %q does not name its subject, %q", p.Detail, p.Where)
	}
	wantOutcome := (method == "PUT" || method == "PATCH" || method == "DELETE" || method == "POST") && w.Code != http.StatusMethodNotAllowed
	if (p.Outcome != "") != wantOutcome {
		t.Errorf("%s %d: outcome %q", method, w.Code, p.Outcome)
	}
	wait := w.Code == http.StatusServiceUnavailable || w.Code == http.StatusTooManyRequests || p.Code == api.CodeIdempotencyInFlight ||
		w.Code == http.StatusGatewayTimeout && p.Retryable
	if wait != (w.Header().Get("Retry-After") != "") {
		t.Errorf("%d with Retry-After %q", w.Code, w.Header().Get("Retry-After"))
	}
	return &p
}

// listen runs s on the test's network until the test ends, and returns its address.
func listen(t testing.TB, s *server.Server) string {
	t.Helper()
	l := testnet.Listen(t)
	served := make(chan error, 1)
	go func() { served <- serve(s, l) }()
	t.Cleanup(func() {
		if err := s.Shutdown(context.Background()); err != nil {
			t.Errorf("Shutdown: %v", err)
		}
		if err := <-served; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	return l.Addr().String()
}

// serve is s.Serve. It lets package http1 serve connections in memory too, as it does those of TCP.
func serve(s *server.Server, l net.Listener) error {
	if _, ok := l.(*net.TCPListener); ok {
		return s.Serve(l)
	}
	return s.ServeAsSockets(l)
}

// httpClient returns a client for the test's network.
func httpClient(t testing.TB) *http.Client {
	t.Helper()
	return &http.Client{Transport: testnet.Transport(t)}
}
