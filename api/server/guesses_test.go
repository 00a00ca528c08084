package server_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestWrongTokens shows that the eleventh wrong token within a second gets 429, and that this slows nobody else down.
func TestWrongTokens(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newServer(t, server.Config{Authenticate: func(c string) bool { return c == "right" }}, newFakeStore())
		ask := func(addr, token string, want int) {
			t.Helper()
			r := httptest.NewRequest(http.MethodPut, "/v1/kv/a", http.NoBody)
			r.RemoteAddr = addr
			if token != "" {
				r.Header.Set("Authorization", "Bearer "+token)
			}
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s with token %q: status %d, want %d", addr, token, w.Code, want)
			}
			if w.Code != http.StatusTooManyRequests && w.Code != http.StatusUnauthorized {
				return
			}
			if p := problem(t, r.Method, w); p.Outcome != api.Aborted {
				t.Errorf("outcome %q", p.Outcome)
			}
			if browser := w.Header().Get("WWW-Authenticate") != ""; browser != (want == http.StatusUnauthorized) {
				t.Errorf("status %d asks a browser for a password: %v", w.Code, browser)
			}
		}
		const client = "192.0.2.1:"
		for range 20 { // a missing token is no guess
			ask(client+"1", "", http.StatusUnauthorized)
		}
		for range 10 {
			ask(client+"1", "wrong", http.StatusUnauthorized)
		}
		for range 100 {
			ask(client+"2", "wrong", http.StatusTooManyRequests)
		}
		ask(client+"2", "", http.StatusTooManyRequests)
		ask(client+"2", "right", http.StatusCreated)
		time.Sleep(time.Second)
		for range 10 {
			ask(client+"3", "wrong", http.StatusUnauthorized)
		}
		ask(client+"3", "wrong", http.StatusTooManyRequests)

		for range 10 {
			ask("[2001:db8::1]:1", "wrong", http.StatusUnauthorized)
		}
		ask("[2001:db8::2]:1", "wrong", http.StatusTooManyRequests) // a client has all addresses of a /64
	})
}
