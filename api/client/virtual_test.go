package client_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

// virtualNetwork connects the nodes and clients of a test in virtual time.
type virtualNetwork struct {
	nodes, clients *memnet.Host
}

var virtualNetworks sync.Map // *virtualNetwork by *testing.T

// inVirtualTime runs a test whose timeouts must not pass just because the machine is busy. listen, newCluster and newClient then use a
// network in memory.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		links := memnet.New(1, 100*time.Microsecond)
		virtualNetworks.Store(t, &virtualNetwork{
			nodes: links.Host(netip.MustParseAddr("10.0.0.1")), clients: links.Host(netip.MustParseAddr("10.0.0.2")),
		})
		defer virtualNetworks.Delete(t)
		test(t)
	})
}

// virtualNetworkOf returns nil for a test in real time.
func virtualNetworkOf(t *testing.T) *virtualNetwork {
	stored, _ := virtualNetworks.Load(t)
	v, _ := stored.(*virtualNetwork)
	return v
}

// listen listens on a new port until the end of the test.
func listen(t *testing.T) (l net.Listener) {
	t.Helper()
	var err error
	if v := virtualNetworkOf(t); v != nil {
		l, err = v.nodes.Listen("10.0.0.1:0")
	} else {
		l, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// moveToMemory replaces the sockets of a new cluster, which would keep virtual time from passing.
func moveToMemory(t *testing.T, c *clienttest.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		n.Close()
		n.Server = &httptest.Server{Listener: listen(t), Config: &http.Server{Handler: n}}
		n.Start()
	}
}
