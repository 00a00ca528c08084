//go:build unix

package redis_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

// testCluster is shipped nodes with their Redis ports, on a network in memory and in virtual time.
type testCluster struct {
	t       *testing.T
	net     *memnet.Network
	clients *memnet.Host
	nodes   []*testNode
}

type testNode struct {
	*wholenode.Node
	ip     netip.Addr
	server *server.Server
	stop   func() // shuts the server down
}

// settings are those of all nodes.
type settings struct {
	nodes int
	cfg   server.Config
	flush bool
	free  *atomic.Int64 // bytes on each disk; nil means plenty

	deadline time.Duration // of pipelines; 0 means the default

	replicas   int // 0 means the default
	partitions int // 0 means 4
}

func (s settings) freeBytes(string) (int64, error) {
	if s.free == nil {
		return 100 << 30, nil
	}
	return s.free.Load(), nil
}

// nearAndFar runs a test on three nodes with round trips of 2 ms, and of 100 ms.
func nearAndFar(t *testing.T, test func(c *testCluster)) {
	t.Helper()
	for _, roundTrip := range []time.Duration{2 * time.Millisecond, 100 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			inCluster(t, settings{nodes: 3}, func(c *testCluster) {
				c.delay(roundTrip / 2)
				test(c)
			})
		})
	}
}

// delay sets the time that a message takes from one node to another.
func (c *testCluster) delay(d time.Duration) {
	for _, a := range c.nodes {
		for _, b := range c.nodes {
			c.net.SetLink(a.ip, b.ip, memnet.Link{Delay: d})
		}
	}
}

// inCluster runs a test on a new cluster, whose clock begins at the real time. Afterwards all memory must be free.
func inCluster(t *testing.T, s settings, test func(c *testCluster)) {
	t.Helper()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its goroutines
		c := &testCluster{t: t, net: memnet.New(1, 200*time.Microsecond)}
		c.clients = c.net.Host(netip.MustParseAddr("10.0.1.1"))
		var join []string
		for i := range s.nodes {
			join = append(join, fmt.Sprintf("10.0.0.%d:7946", i+1))
		}
		for _, gossip := range join {
			c.nodes = append(c.nodes, c.start(s, netip.MustParseAddrPort(gossip).Addr(), join))
		}
		for _, n := range c.nodes {
			c.eventually("a node is ready", func() bool { return n.Ready(t.Context()) == nil && n.Incarnation().Current() != 0 })
		}
		time.Sleep(3 * time.Second) // leaders move to their places
		test(c)
	})
}

func (c *testCluster) start(s settings, ip netip.Addr, join []string) *testNode {
	host := c.net.Host(ip)
	cfg := cluster.Config{
		Name: ip.String(), DataDir: c.t.TempDir(), HTTP: ip.String() + ":8080", Peer: ip.String() + ":7947", Gossip: ip.String() + ":7946",
		Partitions: cmp.Or(s.partitions, 4), Replicas: s.replicas, MemoryBytes: budget.MinBytes,
		Network: host, FreeBytes: s.freeBytes,
	}
	if len(join) > 1 {
		cfg.Join, cfg.Expect = join, len(join)
	}
	node, err := wholenode.Start(cfg)
	c.must(err)
	n := &testNode{Node: node, ip: ip}
	n.server, err = node.NewServer(s.cfg, server.WithRedis(server.RedisConfig{Flush: s.flush, PipelineDeadline: s.deadline}))
	c.must(err)
	ln, err := host.Listen(ip.String() + ":6379")
	c.must(err)
	served := make(chan error, 1)
	go func() { served <- n.server.ServeRedis(ln) }()
	n.stop = sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.t.Context()), 10*time.Second)
		defer cancel()
		if err := errors.Join(n.server.Shutdown(ctx), <-served); err != nil {
			c.t.Errorf("stop: %v", err)
		}
	})
	c.t.Cleanup(func() {
		n.stop()
		if err := node.Close(); err != nil || node.Memory().Clients.Used() != 0 {
			c.t.Errorf("a node has stopped with error %v, and with %d bytes taken", err, node.Memory().Clients.Used())
		}
	})
	return n
}

func (c *testCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *testCluster) eventually(what string, holds func() bool) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("not within a minute: %s", what)
		}
	}
}

// dial connects to the Redis port of a node.
func (c *testCluster) dial(node int) *client {
	c.t.Helper()
	sock, err := c.clients.Dial(c.t.Context(), c.nodes[node].ip.String()+":6379")
	c.must(err)
	return newClient(c.t, sock)
}

// http sends a request to the first node. header has names and values in turn.
func (c *testCluster) http(method, path, body string, header ...string) *httptest.ResponseRecorder {
	c.t.Helper()
	r, w := httptest.NewRequestWithContext(c.t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+operator)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	if c.nodes[0].server.ServeHTTP(w, r); w.Code >= http.StatusBadRequest {
		c.t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
	}
	return w
}

// operator is the credential of the cluster's secret.
const operator = "operator-secret"

func (c *testCluster) version(key string) string {
	c.t.Helper()
	return c.http("GET", "/v1/kv/"+key, "").Header().Get("Etag")
}

func (c *testCluster) wantMetrics(lines ...string) {
	c.t.Helper()
	metrics := c.http("GET", "/metrics", "").Body.String()
	for _, line := range lines {
		if !strings.Contains(metrics, "\n"+line+"\n") {
			c.t.Errorf("the metrics lack %s", line)
		}
	}
}

// isolate drops all that the first node and the others send each other.
func (c *testCluster) isolate() {
	for _, n := range c.nodes[1:] {
		c.net.SetLink(c.nodes[0].ip, n.ip, memnet.Link{Cut: true})
		c.net.SetLink(n.ip, c.nodes[0].ip, memnet.Link{Cut: true})
	}
}
