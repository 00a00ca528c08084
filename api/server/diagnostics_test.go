package server_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestProfiles(t *testing.T) {
	testnet.Real(t)
	s := newServer(t, server.Config{}, newFakeStore())
	for _, target := range []string{api.PathProfile, api.PathProfile + "?seconds=1"} {
		w := do(t, s, call{method: "GET", target: target})
		if w.Code != 200 || !bytes.HasPrefix(w.Body.Bytes(), []byte{0x1f, 0x8b}) { // compressed
			t.Errorf("%s: %d %.100q", target, w.Code, w.Body)
		}
	}
	for _, seconds := range []string{"0", "21", "x"} {
		if w := do(t, s, call{method: "GET", target: api.PathProfile + "?seconds=" + seconds}); w.Code != 400 {
			t.Errorf("seconds=%s: %d %s", seconds, w.Code, w.Body)
		}
	}
}

func TestDiagnostics(t *testing.T) {
	const token = "rkv-0123456789abcdefghijklmnop"
	describe := func() api.Diagnostics {
		return api.Diagnostics{Name: "n1", Settings: map[string]string{"zone": token}, Log: []string{"first", "path=/v1/" + token}}
	}
	s := newServer(t, server.Config{}, newFakeStore(), server.WithDiagnostics(describe))
	w := do(t, s, call{method: "GET", target: api.PathDiagnostics})
	var d api.Diagnostics
	if err := json.Unmarshal(w.Body.Bytes(), &d); err != nil || d.Name != "n1" || len(d.Log) != 2 || !strings.Contains(d.Goroutines, "goroutine profile: total") {
		t.Errorf("%v: %s", err, w.Body)
	}
	if strings.Contains(w.Body.String(), token) {
		t.Errorf("it has a token: %s", w.Body)
	}
	if w := do(t, newServer(t, server.Config{}, newFakeStore()), call{method: "GET", target: api.PathDiagnostics}); w.Code != 503 {
		t.Errorf("without diagnostics: %d %s", w.Code, w.Body)
	}
}
