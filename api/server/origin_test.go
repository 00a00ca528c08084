package server_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/server"
)

// fromPage sends a request with these header fields, given as alternating names and values.
func fromPage(t *testing.T, s *server.Server, method, target, host string, fields ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader("v"))
	r.Host = host
	for i := 0; i < len(fields); i += 2 {
		r.Header.Set(fields[i], fields[i+1])
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

func TestPagesOfOtherOriginsChangeNothing(t *testing.T) {
	store := newFakeStore()
	s := newServer(t, server.Config{AllowedOrigins: []string{"https://shop.example"}}, store)
	for _, c := range []struct {
		name, method string
		fields       []string
		want         int
	}{
		{"no browser", "PUT", nil, 201},
		{"same origin", "PUT", []string{"Origin", "http://db:8080", "Sec-Fetch-Site", "same-origin"}, 200},
		{"another site", "PUT", []string{"Origin", "http://evil.example", "Sec-Fetch-Site", "cross-site"}, 403},
		{"a patch from another site", "PATCH", []string{"Origin", "http://evil.example", "Sec-Fetch-Site", "cross-site"}, 403},
		{"another site, old browser", "PUT", []string{"Origin", "http://evil.example"}, 403},
		{"a form without an origin", "PUT", []string{"Sec-Fetch-Site", "cross-site"}, 403},
		{"an allowed origin", "PUT", []string{"Origin", "https://shop.example", "Sec-Fetch-Site", "cross-site"}, 200},
		{"another site reads", "GET", []string{"Origin", "http://evil.example", "Sec-Fetch-Site", "cross-site"}, 200},
	} {
		w := fromPage(t, s, c.method, "/v1/kv/k", "db:8080", c.fields...)
		if w.Code != c.want {
			t.Errorf("%s: %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
		if w.Code == 403 && (!strings.Contains(w.Body.String(), `"outcome":"aborted"`) || !strings.Contains(w.Body.String(), "--allow-origin")) {
			t.Errorf("%s: refused with %s", c.name, w.Body)
		}
	}
}

// Web pages can send this body without a preflight request.
func TestPagesOfOtherOriginsRunNoTransaction(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore())
	w := fromPage(t, s, "POST", "/v1/txn", "127.0.0.1:8081", "Origin", "http://evil.example", "Content-Type", "text/plain")
	if w.Code != http.StatusForbidden {
		t.Errorf("got %d %s, want 403", w.Code, w.Body)
	}
}

func TestLoopbackAnswersToItsOwnNamesOnly(t *testing.T) {
	for _, local := range []bool{true, false} {
		s := newServer(t, server.Config{Local: local, AllowedHosts: []string{"db.test"}}, newFakeStore())
		for host, ours := range map[string]bool{
			"127.0.0.1:8081": true, "[::1]:8081": true, "localhost": true, "LocalHost:8081": true, "db.test:8081": true, "DB.test": true,
			"evil.example": false, "evil.example:8081": false, "127.0.0.1.evil.example": false, "localhost.evil.example:8081": false,
		} {
			want := http.StatusNotFound
			if local && !ours {
				want = http.StatusForbidden
			}
			if w := fromPage(t, s, "GET", "/v1/kv/absent", host); w.Code != want {
				t.Errorf("local %v, host %s: %d, want %d", local, host, w.Code, want)
			}
		}
	}
}

func TestRefusalOfAHostNamesTheRemedy(t *testing.T) {
	s := newServer(t, server.Config{Local: true}, newFakeStore())
	body := fromPage(t, s, "GET", "/v1/kv/absent", "db.test:8080").Body.String()
	if !strings.Contains(body, `\"db.test\"`) || !strings.Contains(body, "--allow-host") { // the flag takes no port
		t.Errorf("got %s", body)
	}
}

func TestRequestWithATokenMayUseAnyHostName(t *testing.T) {
	cfg := knowsOperator()
	cfg.Local = true
	s := newServer(t, cfg, newFakeStore())
	if w := fromPage(t, s, "GET", "/v1/kv/absent", "db.test", "Authorization", "Bearer operator"); w.Code != http.StatusNotFound {
		t.Errorf("got %d %s, want 404", w.Code, w.Body)
	}
}

// Pages of any site can send the origin "null".
func TestOnlyAnOriginCanBeAllowed(t *testing.T) {
	if _, err := server.New(server.Config{AllowedOrigins: []string{"null"}}, newFakeStore()); err == nil {
		t.Error("null is allowed")
	}
}

func TestAllowedOriginsMayReadAnswers(t *testing.T) {
	const shop = "https://shop.example"
	s := newServer(t, server.Config{AllowedOrigins: []string{shop}}, newFakeStore())
	w := fromPage(t, s, "OPTIONS", "/v1/kv/k", "db:8080", "Origin", shop,
		"Access-Control-Request-Method", "PUT", "Access-Control-Request-Headers", "if-match")
	h := w.Header()
	if w.Code != http.StatusNoContent || w.Body.Len() > 0 || h.Get("Access-Control-Allow-Origin") != shop ||
		!strings.Contains(h.Get("Access-Control-Allow-Methods"), "PUT, PATCH") || h.Get("Access-Control-Allow-Headers") != "if-match" {
		t.Errorf("preflight: %d %v", w.Code, h)
	}
	w = fromPage(t, s, "PUT", "/v1/kv/k", "db:8080", "Origin", shop, "Sec-Fetch-Site", "cross-site")
	if h := w.Header(); h.Get("Access-Control-Allow-Origin") != shop || !strings.Contains(h.Get("Access-Control-Expose-Headers"), "ETag") {
		t.Errorf("answer: %d %v", w.Code, h)
	}
	w = fromPage(t, s, "DELETE", "/v1/kv/k", "db:8080", "Origin", shop, "Access-Control-Request-Method", "DELETE")
	if w.Header().Get("Ringkv-Existed") != "true" {
		t.Errorf("a delete was taken for a preflight: %d %v", w.Code, w.Header())
	}
	w = fromPage(t, s, "OPTIONS", "/v1/kv/k", "db:8080", "Origin", "http://evil.example", "Access-Control-Request-Method", "PUT")
	if h := w.Header(); h.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("a preflight of another origin: %d %v", w.Code, h)
	}
}
