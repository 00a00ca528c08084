// Package testnet gives a test its clock and its network. The default is virtual time and a network in memory, where no timeout passes
// because the machine is busy or the process is paused. A test that needs the kernel's sockets says so with Real.
package testnet

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
)

// The addresses of both networks are on loopback, so that a dial that bypasses the network in memory stays on this machine.
const (
	serverIP = "127.0.0.1"
	clientIP = "127.0.0.2"
)

// network is how one test and its subtests listen and dial.
type network struct {
	listen func(addr string) (net.Listener, error)
	dial   func(ctx context.Context, addr string) (net.Conn, error)
}

// networks has a *network by the name of each running test that has called Virtual or Real.
var networks sync.Map //nolint:gochecknoglobals // a harness finds its network from t alone

// Virtual runs a test in virtual time, on a network in memory. Package synctest forbids t.Run and t.Parallel inside it.
func Virtual(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		links := memnet.New(1, 100*time.Microsecond)
		servers := links.Host(netip.MustParseAddr(serverIP))
		clients := links.Host(netip.MustParseAddr(clientIP))
		register(t, &network{listen: servers.Listen, dial: clients.Dial})
		test(t)
	})
}

// Run runs a subtest in virtual time, on a network of its own.
func Run(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Virtual(t, test) })
}

// Real gives a test and its subtests sockets on loopback. Its timeouts must outlast a pause of the process.
// internal/test/rules/sockets_test.go lists the tests that call it, each with its reason.
func Real(t testing.TB) {
	register(t, &network{
		listen: func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) },
		dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		},
	})
}

func register(t testing.TB, n *network) {
	networks.Store(t.Name(), n)
	t.Cleanup(func() { networks.Delete(t.Name()) })
}

func networkOf(t testing.TB) *network {
	t.Helper()
	for name := t.Name(); name != "."; name = path.Dir(name) {
		if n, ok := networks.Load(name); ok {
			return n.(*network)
		}
	}
	t.Fatal("the test has no network: run it with testnet.Virtual")
	return nil
}

// Listen listens on a new port until the end of the test.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	return ListenAt(t, serverIP+":0")
}

// ListenAt listens at addr until the end of the test.
func ListenAt(t testing.TB, addr string) net.Listener {
	t.Helper()
	l, err := networkOf(t).listen(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Dialer returns the function that dials on the test's network. It fits http.Transport.DialContext.
func Dialer(t testing.TB) func(ctx context.Context, network, addr string) (net.Conn, error) {
	t.Helper()
	n := networkOf(t)
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return n.dial(ctx, addr) }
}

// Transport returns an HTTP transport for the test's network. The end of the test closes its idle connections.
func Transport(t testing.TB) *http.Transport {
	t.Helper()
	transport := &http.Transport{DialContext: Dialer(t)}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// Serve serves HTTP on a new port until the end of the test. Reach it through Transport: the server's own Client dials real sockets.
func Serve(t testing.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	server := &httptest.Server{Listener: Listen(t), Config: &http.Server{Handler: handler}}
	server.Start()
	t.Cleanup(server.Close)
	return server
}
