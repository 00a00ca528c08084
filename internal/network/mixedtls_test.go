package network_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ringkv/ringkv/internal/network"
)

type connKey struct{}

// TestListen serves both kinds of clients on one port, also one whose hello arrives byte by byte.
func TestListen(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := "plain"
		if r.Context().Value(connKey{}).(*network.MixedTLSConn).Secured() {
			answer = "secured"
		}
		_, _ = io.WriteString(w, answer)
	}))
	certified := httptest.NewTLSServer(http.NotFoundHandler())
	defer certified.Close()
	s.Listener = network.ListenMixedTLS(s.Listener, &tls.Config{Certificates: certified.TLS.Certificates, MinVersion: tls.VersionTLS13})
	s.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	s.Start()
	defer s.Close()

	secured := certified.Client()
	slow := certified.Client().Transport.(*http.Transport).Clone()
	slow.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return bytewise{c}, err
	}
	defer slow.CloseIdleConnections()
	addr := s.Listener.Addr().String()
	for name, c := range map[string]struct {
		client    *http.Client
		url, want string
	}{
		"plain":                 {s.Client(), "http://" + addr, "plain"},
		"secured":               {secured, "https://" + addr, "secured"},
		"secured, byte by byte": {&http.Client{Transport: slow}, "https://" + addr, "secured"},
	} {
		for range 2 { // the second request uses the same connection
			resp, err := c.client.Get(c.url)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err != nil || string(body) != c.want {
				t.Errorf("%s: %q, %v", name, body, err)
			}
		}
	}
}

type bytewise struct{ net.Conn }

func (b bytewise) Write(p []byte) (int, error) {
	for i := range p {
		if _, err := b.Conn.Write(p[i : i+1]); err != nil {
			return i, err
		}
	}
	return len(p), nil
}
