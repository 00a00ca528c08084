package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// tunnel is an address that leads to a node, and later to another one.
type tunnel struct {
	*httptest.Server
	to atomic.Pointer[http.Handler]
}

func newTunnel(t *testing.T, to http.Handler) *tunnel {
	tun := &tunnel{}
	tun.to.Store(&to)
	tun.Server = testnet.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*tun.to.Load()).ServeHTTP(w, r) }))
	return tun
}

func (tun *tunnel) addr() string { return tun.Listener.Addr().String() }

// reconnect breaks all connections. New ones lead to another node.
func (tun *tunnel) reconnect(to http.Handler) {
	tun.to.Store(&to)
	tun.CloseClientConnections()
}

// behindProxy returns node behind a proxy that removes the header Ringkv-Cluster.
func behindProxy(node *clienttest.Node) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del(api.HeaderCluster)
		node.ServeHTTP(withoutCluster{w}, r)
	})
}

type withoutCluster struct{ http.ResponseWriter }

func (w withoutCluster) WriteHeader(status int) {
	w.Header().Del(api.HeaderCluster)
	w.ResponseWriter.WriteHeader(status)
}

func (w withoutCluster) Write(b []byte) (int, error) {
	w.Header().Del(api.HeaderCluster)
	return w.ResponseWriter.Write(b)
}

func (w withoutCluster) Flush() { w.ResponseWriter.(http.Flusher).Flush() }

// advertising starts a node of the cluster id that gives addr as its address. seen counts its requests for keys that name a cluster.
func advertising(t *testing.T, id string, addr func() string) (node *clienttest.Node, named *atomic.Int32) {
	cluster := newCluster(t, 1)
	cluster.SetID(id)
	named = new(atomic.Int32)
	cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == api.PathCluster {
			_ = json.NewEncoder(w).Encode(api.Cluster{ClusterID: id, Nodes: []api.Node{{Name: "n1", State: api.NodeActive, HTTP: addr()}}})
		} else if r.Header.Get(api.HeaderCluster) != "" && strings.HasPrefix(r.URL.Path, api.PathKV) {
			named.Add(1)
		}
		return r.URL.Path == api.PathCluster
	})
	return cluster.Nodes[0], named
}

// putUntil writes keys until done returns true. No write may fail.
func putUntil(t *testing.T, c *client.Client, what string, done func() bool) {
	t.Helper()
	for i, end := 0, time.Now().Add(time.Minute); !done(); i++ {
		if _, err := c.Put(t.Context(), fmt.Sprint("k", i%16), nil); err != nil {
			t.Fatal(err)
		}
		if time.Now().After(end) {
			t.Fatal("waited in vain until", what)
		}
	}
}

func wantNoData(t *testing.T, other *clienttest.Node) {
	t.Helper()
	for _, r := range other.Requests() {
		if r != "GET "+api.PathCluster {
			t.Fatalf("the other cluster has served %s", r)
		}
	}
}

// withAndWithoutHeader runs test in virtual time with plain nodes, and with nodes behind a proxy that removes api.HeaderCluster.
func withAndWithoutHeader(t *testing.T, test func(t *testing.T, front func(*clienttest.Node) http.Handler)) {
	testnet.Run(t, "plain", func(t *testing.T) { test(t, func(n *clienttest.Node) http.Handler { return n }) })
	testnet.Run(t, "without the header", func(t *testing.T) { test(t, behindProxy) })
}

func TestLearnedAddressOfAnotherClusterIsNotUsed(t *testing.T) {
	withAndWithoutHeader(t, func(t *testing.T, front func(*clienttest.Node) http.Handler) {
		for _, httpClient := range []*http.Client{nil, newHTTPClient(t)} {
			other := newCluster(t, 1).Nodes[0]
			var reached atomic.Bool
			learned := newTunnel(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				reached.Store(true)
				front(other).ServeHTTP(w, r)
			}))
			own, named := advertising(t, "own", learned.addr)
			given := newTunnel(t, front(own))
			c := newClient(t, client.Config{Nodes: []string{given.addr()}, HTTPClient: httpClient, MaxAttempts: 3, Backoff: time.Millisecond})
			putUntil(t, c, "the learned address is tried", reached.Load)
			if named.Load() > 0 {
				t.Error("requests to the given address name a cluster")
			}

			given.Close()
			_, putErr := c.Put(t.Context(), "k", nil)
			_, getErr := c.Get(t.Context(), "k")
			_, watchErr := c.Watch(t.Context(), "")
			_, exportErr := c.Export(t.Context(), io.Discard, client.ExportOptions{})
			_, restoreErr := c.Restore(t.Context(), strings.NewReader("backup"))
			for i, err := range []error{putErr, getErr, watchErr, exportErr, restoreErr} {
				if !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrUnknownOutcome) {
					t.Errorf("call %d without the given address: %v", i, err)
				}
			}
			wantNoData(t, other)
		}
	})
}

func TestLearnedAddressIsCheckedAfterAReconnect(t *testing.T) {
	withAndWithoutHeader(t, func(t *testing.T, front func(*clienttest.Node) http.Handler) {
		learned := newTunnel(t, nil)
		own, named := advertising(t, "own", learned.addr)
		learned.reconnect(own)
		c := newClient(t, client.Config{Nodes: []string{own.Addr()}})
		putUntil(t, c, "the learned address is used", func() bool { return named.Load() > 0 })

		other := newCluster(t, 1).Nodes[0]
		learned.reconnect(front(other))
		putsAfterCut(t, c, 5)
		wantNoData(t, other)
	})
}

// An http.Client reconnects by itself, so a node behind such a proxy may get one request. Its response must not count.
func TestHTTPClientTakesNoResponseOfAnotherCluster(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		learned := newTunnel(t, nil)
		own, named := advertising(t, "own", learned.addr)
		learned.reconnect(own)
		transport := testnet.Transport(t)
		transport.DisableKeepAlives = true
		httpClient := &http.Client{Transport: transport}
		c := newClient(t, client.Config{Nodes: []string{own.Addr()}, HTTPClient: httpClient})
		putUntil(t, c, "the learned address is used", func() bool { return named.Load() > 0 })

		learned.reconnect(behindProxy(newCluster(t, 1).Nodes[0]))
		if _, err := c.Get(t.Context(), "k0"); err != nil {
			t.Errorf("a key of the own cluster: %v", err)
		}
	})
}

// A proxy at the learned address closes each connection after one response. Then it loses the answer to a write, and then it is gone.
func TestLearnedAddressBehindAFailingProxy(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		learned := newTunnel(t, nil)
		own, named := advertising(t, "own", learned.addr)
		var lost atomic.Int32
		learned.reconnect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == api.PathKV+"/lost" {
				lost.Add(1)
				hangUp(w, r)
			}
			w.Header().Set("Connection", "close")
			own.ServeHTTP(w, r)
		}))
		given := newTunnel(t, own)
		c := newClient(t, client.Config{Nodes: []string{given.addr()}, HTTPClient: hc, Backoff: time.Millisecond})
		putUntil(t, c, "the learned address is used", func() bool { return named.Load() > 0 })
		given.Close()
		if _, err := c.Put(t.Context(), "lost", nil); !errors.Is(err, client.ErrUnknownOutcome) || lost.Load() != 1 {
			t.Errorf("after %d requests: %v", lost.Load(), err)
		}
		learned.Close()
		if _, err := c.Get(t.Context(), "k0"); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("without a node: %v", err)
		}
	})
}

// Behind a proxy, the address leads to another cluster on the same connection. The rings of both clusters have the same tag.
func TestClientFollowsARebuiltCluster(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		for _, httpClient := range []*http.Client{nil, newHTTPClient(t)} {
			learned := newTunnel(t, nil)
			old, namedOld := advertising(t, "old", learned.addr)
			learned.reconnect(old)
			given := newTunnel(t, old)
			c := newClient(t, client.Config{Nodes: []string{given.addr()}, HTTPClient: httpClient, RefreshInterval: time.Hour})
			putUntil(t, c, "the learned address is used", func() bool { return namedOld.Load() > 0 })

			rebuilt, named := advertising(t, "rebuilt", learned.addr)
			inner, outer := http.Handler(rebuilt), behindProxy(rebuilt)
			given.to.Store(&outer) // so that only the 421 tells the client
			learned.to.Store(&inner)
			putUntil(t, c, "the learned address is used again", func() bool { return named.Load() > 0 })
		}
	})
}

func TestClientLeavesAClusterThatItsGivenAddressHasLeft(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		old, next := newCluster(t, 2), newCluster(t, 2)
		next.SetID("next")
		given := newTunnel(t, old.Nodes[0])
		c := newClient(t, client.Config{Nodes: []string{given.addr()}, RefreshInterval: 10 * time.Millisecond})
		learned(t, c, old)
		given.reconnect(next.Nodes[0])
		learned(t, c, next)
	})
}
