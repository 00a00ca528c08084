package client_test

import (
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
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
		for _, marked := range []bool{false, true} {
			cluster, c := bank(t, 1)
			w := watchWith(t, c, "acct/1", client.WatchKey())
			if marked { // a program has stored the cursor of the key's prefix
				w = watchWith(t, c, "acct/1", client.WatchKey(), client.WatchFrom("p."+watchWith(t, c, "acct/1").Cursor()))
			}
			cursor := w.Cursor()
			writer := afterCut(t, cluster)
			mustPut(t, writer, "acct/10", "other")
			mustPut(t, writer, "acct/1", "x")
			wantNext(t, w, "put acct/1=x v4 ")
			cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == api.PathWatch && r.URL.Query().Has(api.QueryKey) == marked {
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

func TestMirrorDoesNotList(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathKV {
				t.Error("the mirror lists the keys")
			}
			return false
		})
		m := mirror(t, c, "acct/")
		mustPut(t, c, "acct/3", "x")
		if err := m.Wait(t.Context(), "acct/3", 3); err != nil {
			t.Fatal(err)
		}
		if got := text(slices.Collect(m.All())...); got != "acct/1=150@1 acct/2=-7@2 acct/3=x@3 " {
			t.Error(got)
		}
	})
}
