package server_test

import (
	"bufio"
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// alone completes c for a node that runs in virtual time and has no peers.
func alone(t *testing.T, c cluster.Config) cluster.Config {
	t.Helper()
	c.HTTP = testnet.Listen(t).Addr().String() // fails outside testnet, before the sleep below
	c.Name, c.DataDir, c.Peer, c.Gossip = "n1", t.TempDir(), "127.0.0.1:0", "127.0.0.1:0"
	host := memnet.New(1, 0).Host(netip.MustParseAddr("127.0.0.1")) // gossip needs packets, which testnet does not have
	c.Network = host
	time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // a restore derives versions from the date
	t.Cleanup(func() { time.Sleep(time.Minute) })                       // memberlist does not wait for its goroutines
	return c
}

// startNode runs a single node with the configuration c.
func startNode(t *testing.T, c cluster.Config) *cluster.Node {
	t.Helper()
	return startConfiguredNode(t, alone(t, c))
}

// startConfiguredNode runs a node whose configuration is complete, and waits until it is ready.
func startConfiguredNode(t *testing.T, c cluster.Config) *cluster.Node {
	t.Helper()
	n, err := cluster.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	eventually(t, "ready", func() bool { return n.Ready(t.Context()) == nil })
	return n
}

// serveNode runs a single node with the configuration c, and serves it on the test's network.
func serveNode(t *testing.T, c cluster.Config) (s *server.Server, addr string) {
	t.Helper()
	n := startNode(t, c)
	s = nodeServer(t, server.Config{}, n, nil)
	return s, listen(t, s)
}

// TestDefaultTypeTakesNoSpace: the media type that a value has by default is not stored with it, but answered.
func TestDefaultTypeTakesNoSpace(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{})
		s := nodeServer(t, server.Config{}, n, nil)
		for sent, want := range map[string]string{"": "", api.TypeOctetStream: "", "text/plain": "text/plain"} {
			do(t, s, call{method: "PUT", target: "/v1/kv/k", body: "v", header: []string{api.HeaderContentType + ": " + sent}})
			it, err := n.Get(t.Context(), []byte("k"), false)
			if err != nil || it.ContentType != want {
				t.Errorf("sent %q: stored %q, %v, want %q", sent, it.ContentType, err, want)
			}
			got := do(t, s, call{method: "GET", target: "/v1/kv/k"}).Header().Get(api.HeaderContentType)
			if got != cmp.Or(want, api.TypeOctetStream) {
				t.Errorf("sent %q: answered %q", sent, got)
			}
		}
	})
}

// TestIdleWatchersAreCheap shows that each of a thousand idle watches takes less than 30 KB of heap and stack, including the
// client's end of its connection.
func TestIdleWatchersAreCheap(t *testing.T) {
	tier.Long(t)
	testnet.Virtual(t, func(t *testing.T) {
		const watchers, most = 1000, 30_000
		_, addr := serveNode(t, cluster.Config{})
		open := func(i int) {
			_, resp := openWatch(t, addr, fmt.Sprint(i))
			if resp.StatusCode != http.StatusOK {
				t.Fatalf("watcher %d: %s", i, resp.Status)
			}
		}
		open(0) // begins what all share
		before := memory()
		for i := range watchers {
			open(i + 1)
		}
		each := (memory() - before) / watchers
		t.Logf("an idle watcher costs %d bytes", each)
		if each > most {
			t.Errorf("an idle watcher costs %d bytes, want at most %d", each, most)
		}
	})
}

// TestTooManyWatchers shows that watches beyond the limit are rejected with an error that names the limit, until another watch
// ends.
func TestTooManyWatchers(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		const most = 20
		s, addr := serveNode(t, cluster.Config{MaxWatchers: most})
		var conns []net.Conn
		for i := range most {
			conn, resp := openWatch(t, addr, fmt.Sprint(i))
			defer conn.Close()
			if resp.StatusCode != http.StatusOK {
				t.Fatalf("watcher %d: %s", i, resp.Status)
			}
			conns = append(conns, conn)
		}
		p := problem(t, "GET", do(t, s, call{method: "GET", target: "/v1/watch"}))
		if p.Code != api.CodeTooManyRequests || p.Limit != most || p.Unit != "watches on this node" || !p.Retryable {
			t.Errorf("beyond the limit: %+v", p)
		}
		conn, resp := openWatch(t, addr, "x")
		conn.Close()
		if resp.StatusCode != http.StatusTooManyRequests || resp.Header.Get("Retry-After") == "" {
			t.Errorf("beyond the limit, on a connection: %s %v", resp.Status, resp.Header)
		}
		if got := metric(t, s, "ringkv_watchers"); got != fmt.Sprint(most) {
			t.Errorf("ringkv_watchers %s", got)
		}
		conns[0].Close()
		eventually(t, "a place that is free again", func() bool {
			conn, resp := openWatch(t, addr, "y")
			conn.Close()
			return resp.StatusCode == http.StatusOK
		})
	})
}

// TestLockMetrics shows that the metrics contain the number of held locks and of waiting requests.
func TestLockMetrics(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s, addr := serveNode(t, cluster.Config{Partitions: 4})
		client := httpClient(t)
		acquire := func(name, wait string) *http.Response {
			resp, err := client.Post("http://"+addr+"/v1/locks/"+name, api.TypeJSON, strings.NewReader(`{"owner":"o","wait":"`+wait+`"}`))
			if err != nil {
				t.Error(err)
				return nil
			}
			resp.Body.Close()
			return resp
		}
		for _, name := range []string{"a", "b", "c"} {
			acquire(name, "0s")
		}
		await := func(held, waiting string) {
			t.Helper()
			eventually(t, held+" locks and "+waiting+" waiters", func() bool {
				return metric(t, s, "ringkv_locks_held") == held && metric(t, s, "ringkv_lock_waiters") == waiting
			})
		}
		await("3", "0")
		had := make(chan *http.Response)
		go func() { had <- acquire("b", "10m") }()
		await("3", "1")
		token := do(t, s, call{method: "GET", target: "/v1/locks/b"}).Body.String()
		_, token, _ = strings.Cut(token, `"token":`)
		token, _, _ = strings.Cut(token, ",")
		if w := do(t, s, call{method: "DELETE", target: "/v1/locks/b?token=" + token}); w.Code != http.StatusNoContent {
			t.Fatalf("release: %d %s", w.Code, w.Body)
		}
		if resp := <-had; resp == nil || resp.StatusCode != http.StatusCreated {
			t.Errorf("the waiter: %+v", resp)
		}
		await("3", "0")
	})
}

// eventually waits until a condition is true.
func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !is(); {
		if time.Now().After(deadline) {
			t.Fatalf("no %s within a minute", what)
		}
		time.Sleep(time.Millisecond)
	}
}

func memory() int {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// openWatch starts a watch and, if that succeeds, reads its first event.
func openWatch(t *testing.T, addr, prefix string) (net.Conn, *http.Response) {
	t.Helper()
	conn := dial(t, addr)
	fmt.Fprintf(conn, "GET /v1/watch?prefix=%s/ HTTP/1.1\r\nHost: x\r\n\r\n", prefix)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	if resp.StatusCode == http.StatusOK {
		lines(t, bufio.NewReader(resp.Body), 1)
	}
	return conn, resp
}
