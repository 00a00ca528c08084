package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// otherProgram gives the same answer to every request, and counts those that are no GET.
type otherProgram struct {
	status          int
	mediaType, body string
	writes          atomic.Int32
}

func (p *otherProgram) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		p.writes.Add(1)
	}
	w.Header().Set(api.HeaderContentType, p.mediaType)
	w.Header().Set(api.HeaderETag, `"1"`)
	w.WriteHeader(p.status)
	_, _ = io.WriteString(w, p.body)
}

func otherPrograms() map[string]*otherProgram {
	return map[string]*otherProgram{
		"a page":          {status: 200, mediaType: "text/html", body: "<html>"},
		"an empty object": {status: 200, mediaType: api.TypeJSON, body: "{}"},
		"events":          {status: 200, mediaType: api.TypeEventStream, body: "event: ready\nid: 1\n\n"},
		"no content":      {status: 204},
		"not modified":    {status: 304},
		"not found":       {status: 404, mediaType: api.TypeProblem, body: `{"code":"not_found"}`},
		"not implemented": {status: 501, mediaType: "text/plain", body: "unsupported method"},
	}
}

func errorOf[T any](_ T, err error) error { return err }

// simpleCalls returns calls that a mock cluster answers with success, by their names.
func simpleCalls(ctx context.Context, c *client.Client) map[string]func() error {
	return map[string]func() error{
		"Exists":       func() error { return errorOf(c.Exists(ctx, "k")) },
		"Put":          func() error { return errorOf(c.Put(ctx, "k", nil)) },
		"Put once":     func() error { return errorOf(c.Put(ctx, "k", nil, client.IdempotencyKey("once"))) },
		"Delete":       func() error { return c.Delete(ctx, "k") },
		"GetMany":      func() error { return errorOf(c.GetMany(ctx, []string{"a", "b"})) },
		"PutMany":      func() error { return errorOf(c.PutMany(ctx, []client.KeyValue{{Key: "a"}, {Key: "b"}})) },
		"Count":        func() error { return errorOf(c.Count(ctx, "k")) },
		"DeletePrefix": func() error { return errorOf(c.DeletePrefix(ctx, "k")) },
		"Export":       func() error { return errorOf(c.Export(ctx, io.Discard, client.ExportOptions{})) },
		"Transact":     func() error { return errorOf(c.Transact(ctx, client.NewTxn().Put("k", nil))) },
		"Update":       func() error { return c.Update(ctx, "k", func([]byte) ([]byte, error) { return nil, nil }) },
		"TryLock":      func() error { return errorOf(c.TryLock(ctx, "l")) },
		"PutEphemeral": func() error { return errorOf(c.PutEphemeral(ctx, "e", nil, time.Minute)) },
		"Mirror":       func() error { return errorOf(c.Mirror(ctx, "k")) },
		"Cluster":      func() error { return errorOf(c.Cluster(ctx)) },
		"Health":       func() error { return errorOf(c.Health(ctx)) },
		"Tokens":       func() error { return errorOf(c.Tokens(ctx)) },
		"RevokeToken":  func() error { return c.RevokeToken(ctx, "0000000000000001") },
		"HoldUpgrade":  func() error { return c.HoldUpgrade(ctx, true) },
	}
}

// otherCalls returns calls that need more than an empty mock cluster.
func otherCalls(ctx context.Context, c *client.Client) map[string]func() error {
	return map[string]func() error{
		"Get":           func() error { return errorOf(c.Get(ctx, "k")) },
		"LockState":     func() error { return errorOf(c.LockState(ctx, "l")) },
		"TxnStatus":     func() error { return errorOf(c.TxnStatus(ctx, "t")) },
		"Watch":         func() error { return errorOf(c.Watch(ctx, "k")) },
		"RemoveNode":    func() error { return errorOf(c.RemoveNode(ctx, "n1")) },
		"SetReplicas":   func() error { return c.SetReplicas(ctx, 3) },
		"Regroup":       func() error { return errorOf(c.Regroup(ctx)) },
		"StartVacuum":   func() error { return errorOf(c.StartVacuum(ctx, api.VacuumRequest{})) },
		"Vacuums":       func() error { return errorOf(c.Vacuums(ctx)) },
		"CancelVacuums": func() error { return c.CancelVacuums(ctx) },
		"Backup":        func() error { return errorOf(c.Backup(ctx, "")) },
		"Restore":       func() error { return errorOf(c.Restore(ctx, strings.NewReader("backup"))) },
		"GiveUpRestore": func() error { return c.GiveUpRestore(ctx) },
		"Losses":        func() error { return errorOf(c.Losses(ctx)) },
		"ReportArchive": func() error { return c.ReportArchive(ctx, "a", 0, time.Hour) },
	}
}

func TestNoCallTakesTheAnswerOfAnotherProgram(t *testing.T) {
	for name, program := range otherPrograms() {
		t.Run(name, func(t *testing.T) {
			transports(t, func(t *testing.T, hc *http.Client) {
				addr := testnet.Serve(t, program).Listener.Addr().String()
				c := newClient(t, client.Config{Nodes: []string{addr}, HTTPClient: hc, MaxAttempts: 2})
				for _, calls := range []map[string]func() error{simpleCalls(t.Context(), c), otherCalls(t.Context(), c)} {
					for name, call := range calls {
						err := call()
						if !errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrUnknownOutcome) || errors.Is(err, client.ErrNotFound) ||
							!strings.Contains(err.Error(), addr+" is not a ringkv HTTP address") {
							t.Errorf("%s: %v", name, err)
						}
					}
				}
			})
		})
	}
}

func TestAddressOfAnotherProgramIsSkipped(t *testing.T) {
	for name, program := range otherPrograms() {
		testnet.Run(t, name, func(t *testing.T) {
			nodes := []string{testnet.Serve(t, program).URL, newCluster(t, 1).Addrs()[0]}
			for name := range simpleCalls(t.Context(), nil) {
				c := newClient(t, client.Config{Nodes: nodes, Direct: true})
				if err := simpleCalls(t.Context(), c)[name](); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				_ = c.Close()
			}
			if n := program.writes.Load(); n > 1 { // GetMany reads by a POST
				t.Errorf("the other program got %d requests that are no GET", n)
			}
		})
	}
}

// The address leads to a node, but a proxy answers requests for keys with a page of its own.
func TestPageOfAProxyIsNoSuccess(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		node, page := newCluster(t, 1).Nodes[0], otherPrograms()["a page"]
		proxy := newTunnel(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, api.PathKV) {
				page.ServeHTTP(w, r)
			} else {
				node.ServeHTTP(w, r)
			}
		}))
		c := newClient(t, client.Config{Nodes: []string{proxy.addr()}, Direct: true, HTTPClient: hc})
		if err := c.Delete(t.Context(), "k"); !errors.Is(err, client.ErrUnknownOutcome) {
			t.Errorf("delete: %v", err)
		}
		if item, err := c.Get(t.Context(), "k"); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("get: %q, %v", item.Value, err)
		}
	})
}

func TestProxyThatForwardsOnlyKeys(t *testing.T) {
	withAndWithoutHeader(t, func(t *testing.T, front func(*clienttest.Node) http.Handler) {
		paths := http.NewServeMux()
		paths.Handle(api.PathKV+"/", front(newCluster(t, 1).Nodes[0]))
		c := newClient(t, client.Config{Nodes: []string{newTunnel(t, paths).addr()}})
		mustPut(t, c, "k", "v")
		if item, err := c.Get(t.Context(), "k"); string(item.Value) != "v" {
			t.Errorf("%q, %v", item.Value, err)
		}
	})
}

// newStray returns a node that has formed a cluster of its own.
func newStray(t *testing.T) *clienttest.Node {
	cluster := newCluster(t, 1)
	cluster.SetID("stray")
	return cluster.Nodes[0]
}

// keepsKeys writes and reads keys for some seconds. No call may fail.
func keepsKeys(t *testing.T, c *client.Client) {
	t.Helper()
	for i := range 30 {
		key := fmt.Sprint("k", i)
		mustPut(t, c, key, "v")
		for range 3 {
			if _, err := c.Get(t.Context(), key); err != nil {
				t.Fatal(err)
			}
		}
		if found, err := c.GetMany(t.Context(), []string{key, key}); err != nil || found[0].Err != nil {
			t.Fatal(found, err)
		}
		if n, err := c.Count(t.Context(), "k"); n <= i {
			t.Fatalf("%d of %d keys, %v", n, i+1, err)
		}
		<-time.After(300 * time.Millisecond)
	}
}

func wantNoWrites(t *testing.T, stray *clienttest.Node) {
	t.Helper()
	if seen := stray.Requests(); slices.ContainsFunc(seen, func(r string) bool { return strings.HasPrefix(r, http.MethodPut) }) {
		t.Errorf("the other cluster got %q", seen)
	}
}

func TestClientStaysWithItsCluster(t *testing.T) {
	withAndWithoutHeader(t, func(t *testing.T, front func(*clienttest.Node) http.Handler) {
		for _, hc := range []*http.Client{nil, newHTTPClient(t)} {
			own, stray := newCluster(t, 2), newStray(t)
			nodes := []string{newTunnel(t, front(own.Nodes[0])).addr(), newTunnel(t, front(stray)).addr(), own.Addrs()[1]}
			keepsKeys(t, newClient(t, client.Config{Nodes: nodes, HTTPClient: hc, RefreshInterval: 100 * time.Millisecond}))
			wantNoWrites(t, stray)
		}
	})
}

func TestDirectClientLeavesItsClusterOnlyWhenThatIsGone(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		own, stray := newCluster(t, 1).Nodes[0], newStray(t)
		c := newClient(t, client.Config{Nodes: []string{own.Addr(), stray.Addr()}, Direct: true})
		mustPut(t, c, "k", "v")
		failFirst(own, -1, problem(api.ErrUnavailable))
		_, getErr := c.Get(t.Context(), "k")
		_, putErr := c.Put(t.Context(), "k", nil)
		if !errors.Is(getErr, client.ErrUnavailable) || !errors.Is(putErr, client.ErrUnavailable) {
			t.Errorf("during an outage: %v; %v", getErr, putErr)
		}
		wantNoWrites(t, stray)

		own.Close()
		if _, err := c.Get(t.Context(), "k"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("after the end of the cluster: %v", err)
		}
	})
}

func TestClientStaysWhileItsGivenNodeRestarts(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		own, stray := newCluster(t, 2), newStray(t)
		c := newClient(t, client.Config{Nodes: []string{own.Addrs()[0], stray.Addr()}})
		learned(t, c, own)
		own.Nodes[0].Close()
		<-time.After(2 * time.Second) // the end of its connections arrives
		keepsKeys(t, c)
		wantNoWrites(t, stray)
	})
}

// The second address stays silent for longer than any call may last.
func TestCallsWithShortDeadlinesFollowARebuiltCluster(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		silent := newTunnel(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
		c := newClient(t, client.Config{Nodes: []string{cluster.Addrs()[0], silent.addr()}, Direct: true})
		mustPut(t, c, "k", "v")
		cluster.SetID("rebuilt")
		var err error
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err = c.Get(ctx, "k")
			cancel()
		}
		if err != nil {
			t.Error(err)
		}
	})
}

// A node whose places for clients are all taken lets every request wait, except health checks.
func TestClientStaysWithABusyNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		own, stray := newCluster(t, 1).Nodes[0], newStray(t)
		c := newClient(t, client.Config{Nodes: []string{own.Addr(), stray.Addr()}, Direct: true})
		mustPut(t, c, "k", "v")
		own.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			<-r.Context().Done()
			return true
		})
		if _, err := c.Get(t.Context(), "k"); !errors.Is(err, client.ErrUnavailable) {
			t.Error(err)
		}
	})
}

func TestClientWaitsForAProxyThatLimitsItsRate(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := newCluster(t, 1).Nodes[0]
		var limitedUntil atomic.Int64
		proxy := newTunnel(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if time.Now().UnixNano() >= limitedUntil.Load() {
				node.ServeHTTP(w, r)
				return
			}
			w.Header().Set(api.HeaderRetryAfter, "3")
			w.WriteHeader(http.StatusTooManyRequests)
		}))
		c := newClient(t, client.Config{Nodes: []string{proxy.addr()}, Direct: true, MaxAttempts: 2})
		mustPut(t, c, "k", "v")
		limitedUntil.Store(time.Now().Add(3 * time.Second).UnixNano())
		if _, err := c.Get(t.Context(), "k"); err != nil {
			t.Error(err)
		}
	})
}

// The response lacks the name of the cluster, and the node is gone before the client can ask for it.
func TestRunningRequestWithTheSameKeyIsNoRejection(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := newCluster(t, 1).Nodes[0]
		var gone atomic.Bool
		proxy := newTunnel(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case gone.Load():
				w.WriteHeader(http.StatusBadGateway)
			case r.Method == http.MethodPost:
				gone.Store(true)
				clienttest.WriteProblem(w, r, api.ErrInFlight)
			default:
				node.ServeHTTP(w, r)
			}
		}))
		c := newClient(t, client.Config{Nodes: []string{proxy.addr()}, Direct: true})
		_, err := c.Transact(t.Context(), client.NewTxn().Put("k", nil).IdempotencyKey("once"))
		if !errors.Is(err, client.ErrUnknownOutcome) {
			t.Error(err)
		}
	})
}
