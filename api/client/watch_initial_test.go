package client_test

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func watchWith(t *testing.T, c *client.Client, prefix string, opts ...client.WatchOption) *client.Watcher {
	t.Helper()
	w, err := c.Watch(t.Context(), prefix, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

func wantNext(t *testing.T, w *client.Watcher, events ...string) {
	t.Helper()
	for _, want := range events {
		if got := nextEvent(t, w); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

const reset, ready = "reset = v0 ", "ready = v0 "

// olderBuild makes a node refuse the parameters of a watch that builds up to 0.2.0 do not know.
func olderBuild(n *clienttest.Node) {
	n.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		for _, name := range []string{api.QueryKey, api.QueryInitial} {
			if r.URL.Path == api.PathWatch && r.URL.Query().Has(name) {
				clienttest.WriteProblem(w, r, &api.InvalidError{Where: "query parameter " + strconv.Quote(name), Detail: "is unknown"})
				return true
			}
		}
		return false
	})
	n.CloseClientConnections()
}

func TestWatchInitial(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		var requests atomic.Int32
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path != api.PathWatch || requests.Add(1) > 1 {
				return false
			}
			w.Header().Set(api.HeaderContentType, api.TypeEventStream)
			_, _ = w.Write([]byte("event: reset\ndata: {}\nid:\n\nevent: put\ndata: {\"key\":\"acct/0\",\"value\":\"\",\"version\":1}\n\n"))
			return true
		})
		w := watchWith(t, c.WithPrefix("acct/"), "", client.WatchInitial())
		if wantNext(t, w, reset, "put 0= v1 ", reset, "put 1=150 v1 ", "put 2=-7 v2 "); w.Cursor() != client.CursorInitial {
			t.Errorf("cursor %q before the state is complete", w.Cursor())
		}
		wantNext(t, w, ready)
		cursor := w.Cursor()
		cluster.Nodes[0].CloseClientConnections()
		mustPut(t, afterCut(t, cluster), "acct/1", "x")
		wantNext(t, w, "put 1=x v3 ")
		wantNext(t, watchWith(t, c, "acct/", client.WatchInitial(), client.WatchFrom(cursor)), ready, "put acct/1=x v3 ")
		cluster.ForgetChanges()
		wantNext(t, watchWith(t, c, "acct/", client.WatchInitial(), client.WatchFrom(cursor)), reset, "put acct/1=x v3 ", "put acct/2=-7 v2 ", ready)
	})
}

func TestWatchKey(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		for _, older := range []bool{false, true} {
			cluster, c := bank(t, 1)
			if older {
				olderBuild(cluster.Nodes[0])
			}
			w := watchWith(t, c, "acct/1", client.WatchKey())
			cursor := w.Cursor()
			writer := afterCut(t, cluster)
			mustPut(t, writer, "acct/10", "other")
			mustPut(t, writer, "acct/1", "x")
			wantNext(t, w, "put acct/1=x v4 ")
			cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == api.PathWatch && r.URL.Query().Has(api.QueryKey) == older {
					t.Errorf("a cursor is sent with another query than it came from: %v", r.URL)
				}
				return false
			})
			wantNext(t, watchWith(t, c, "acct/1", client.WatchKey(), client.WatchFrom(cursor)), "put acct/1=x v4 ")
			if _, err := c.Watch(t.Context(), "", client.WatchKey()); !errors.Is(err, client.ErrInvalid) {
				t.Errorf("an empty key: %v", err)
			}
		}
	})
}

func TestWatchInitialAtOlderBuilds(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 2)
		olderBuild(cluster.Nodes[0])
		var w *client.Watcher
		for range 4 { // whichever node is asked first
			wantNext(t, watchWith(t, c, "acct/2", client.WatchInitial(), client.WatchKey()), reset, "put acct/2=-7 v2 ", ready)
			w = watchWith(t, c, "acct/1", client.WatchInitial())
			wantNext(t, w, reset, "put acct/1=150 v1 ", ready)
		}
		olderBuild(cluster.Nodes[1])
		mustPut(t, afterCut(t, cluster), "acct/1", "x")
		wantNext(t, w, "put acct/1=x v3 ")
		cluster.ForgetChanges()
		for _, cursor := range []string{"", w.Cursor()} {
			if _, err := c.Watch(t.Context(), "acct/1", client.WatchInitial(), client.WatchFrom(cursor)); !errors.Is(err, client.ErrUpgradePending) {
				t.Errorf("from %q: %v", cursor, err)
			}
		}
	})
}

func TestMirrorListsOnlyAtOlderBuilds(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathKV {
				t.Error("the mirror lists the keys")
			}
			return false
		})
		first := mirror(t, c, "acct/")
		olderBuild(cluster.Nodes[0])
		second := mirror(t, c, "acct/")
		mustPut(t, afterCut(t, cluster), "acct/3", "x")
		for _, m := range []*client.Mirror{first, second} {
			if err := m.Wait(t.Context(), "acct/3", 3); err != nil {
				t.Fatal(err)
			}
			if got := text(slices.Collect(m.All())...); got != "acct/1=150@1 acct/2=-7@2 acct/3=x@3 " {
				t.Error(got)
			}
		}
	})
}
