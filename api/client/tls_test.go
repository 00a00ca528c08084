package client_test

import (
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestHTTPS checks that the client sends its token over TLS, keeps its connection, and trusts no stranger.
func TestHTTPS(t *testing.T) {
	testnet.Real(t)
	var conns sync.Map // by address
	node := asNode(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer t0ken" {
			t.Errorf("Authorization %q", got)
		}
		conns.Store(r.RemoteAddr, true)
		w.Header().Set("ETag", `"7"`)
		_, _ = w.Write([]byte("value"))
	})
	s := &httptest.Server{Listener: testnet.Listen(t), Config: &http.Server{Handler: node}}
	s.StartTLS()
	defer s.Close()
	trusted := s.Client().Transport.(*http.Transport).TLSClientConfig
	addr := strings.TrimPrefix(s.URL, "https://")
	connect := func(cfg client.Config) *client.Client {
		cfg.Nodes, cfg.Direct, cfg.Token, cfg.MaxAttempts = []string{addr}, true, "t0ken", 1
		c, err := client.New(outlastPauses(cfg)) // not newClient, so that the default dialer is tested too
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	c := connect(client.Config{TLS: trusted})
	for range 3 {
		if item, err := c.Get(t.Context(), "k"); err != nil || string(item.Value) != "value" {
			t.Fatalf("%q, %v", item.Value, err)
		}
	}
	count := 0
	conns.Range(func(any, any) bool { count++; return true })
	if count != 1 {
		t.Errorf("3 requests took %d connections", count)
	}
	if _, err := connect(client.Config{TLS: &tls.Config{MinVersion: tls.VersionTLS12}}).Get(t.Context(), "k"); err == nil ||
		!strings.Contains(err.Error(), "certificate") || errors.Is(err, client.ErrNoNode) {
		t.Errorf("an unknown authority: %v", err)
	}
	for name, cfg := range map[string]client.Config{
		"https without TLS": {Nodes: []string{s.URL}},
		"http with TLS":     {Nodes: []string{"http://" + addr}, TLS: trusted},
		"TLS twice":         {Nodes: []string{addr}, TLS: trusted, HTTPClient: http.DefaultClient},
		"split header":      {Nodes: []string{addr}, TLS: trusted, Token: "a\r\nX: b"},
	} {
		if c, err := client.New(cfg); err == nil {
			_ = c.Close()
			t.Errorf("%s is accepted", name)
		}
	}
}
