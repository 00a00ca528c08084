package client_test

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// newCluster starts n mock nodes on the test's network, until the end of the test.
func newCluster(t *testing.T, n int) *clienttest.Cluster {
	t.Helper()
	c := clienttest.New(n)
	for _, node := range c.Nodes {
		node.Close() // a socket of the kernel would keep virtual time from passing
	}
	for _, node := range c.Nodes {
		node.Server = testnet.Serve(t, node)
	}
	t.Cleanup(c.Close)
	return c
}

// problemTypeBase and a code form the type of a problem document, in every release.
const problemTypeBase = "https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#"

// asNode makes the responses of h those of a member of a cluster.
func asNode(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(api.HeaderCluster, "c0ffee")
		h(w, r)
	})
}

// newClient returns a client with short retry pauses, and closes it at the end of the test. It dials on the test's network, unless cfg
// names another one.
func newClient(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	if cfg.Backoff == 0 {
		cfg.Backoff = time.Millisecond
	}
	if cfg.Network == nil {
		cfg.Network = clientSockets{dial: testnet.Dialer(t)}
	}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// clientSockets implements the one method of network.Sockets that a client calls.
type clientSockets struct {
	network.Sockets
	dial network.DialFunc
}

func (s clientSockets) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return s.dial(ctx, "tcp", addr)
}

// outlastPauses returns cfg with timeouts for the real clock, which runs on while the process is paused.
func outlastPauses(cfg client.Config) client.Config {
	cfg.DialTimeout = time.Minute
	cfg.ReadTimeout = time.Minute
	cfg.WriteTimeout = time.Minute
	return cfg
}

// transports runs a test in virtual time with each of the client's two transports.
func transports(t *testing.T, run func(t *testing.T, hc *http.Client)) {
	testnet.Run(t, "lean", func(t *testing.T) { run(t, nil) })
	testnet.Run(t, "net/http", func(t *testing.T) { run(t, newHTTPClient(t)) })
}

// newHTTPClient returns an http.Client for the test's network.
func newHTTPClient(t *testing.T) *http.Client {
	t.Helper()
	return &http.Client{Transport: testnet.Transport(t)}
}

// deadAddr returns an address that refuses connections.
func deadAddr(t *testing.T) string {
	t.Helper()
	l := testnet.Listen(t)
	_ = l.Close()
	return l.Addr().String()
}
