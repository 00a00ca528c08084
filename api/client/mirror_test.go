package client_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func mirror(t *testing.T, c *client.Client, prefix string) *client.Mirror {
	t.Helper()
	m, err := c.Mirror(t.Context(), prefix)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Close)
	return m
}

func text(items ...client.Item) string {
	var b strings.Builder
	for _, it := range items {
		fmt.Fprintf(&b, "%s=%s@%d ", it.Key, it.Value, it.Version)
	}
	return b.String()
}

func TestMirror(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 3)
		m := mirror(t, c, "acct/")
		if got := text(slices.Collect(m.All())...); got != "acct/1=150@1 acct/2=-7@2 " || m.Len() != 2 {
			t.Fatalf("at first: %s", got)
		}
		changed := m.Changed()
		res, err := c.Put(t.Context(), "acct/10", []byte("x"), client.TTL(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		<-changed
		if it, ok := m.Get("acct/10"); !ok || it.Version != res.Version || string(it.Value) != "x" || it.TTL <= 0 {
			t.Errorf("%+v, %v", it, ok)
		}
		if got := text(slices.Collect(m.Range("acct/10", "acct/2"))...); got != "acct/10=x@3 " {
			t.Errorf("a range: %s", got)
		}
		if _, ok := m.Get("acct/3"); ok {
			t.Error("there is no acct/3")
		}
		cluster.ForgetChanges()
		for _, n := range cluster.Nodes {
			n.CloseClientConnections()
		}
		c = afterCut(t, cluster)
		mustPut(t, c, "acct/3", "y")
		if res, err = c.Put(t.Context(), "acct/3", []byte("z")); err != nil {
			t.Fatal(err)
		}
		if err := m.Wait(t.Context(), "acct/3", res.Version); err != nil {
			t.Fatal(err)
		}
		if it, _ := m.Get("acct/3"); string(it.Value) != "z" {
			t.Errorf("after the cursor was too old: %+v", it)
		}
	})
}

func TestMirrorWaitsForAKeyThatIsGone(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		m := mirror(t, c, "")
		res, err := c.Put(t.Context(), "k", nil)
		if err == nil {
			err = c.Delete(t.Context(), "k")
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Wait(t.Context(), "k", res.Version); err != nil {
			t.Error(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if err := m.Wait(ctx, "acct/1", 1000); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a version that nobody wrote: %v", err)
		}
	})
}

func TestMirrorEnds(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		m := mirror(t, c, "")
		if err := m.Err(); err != nil {
			t.Fatal(err)
		}
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			clienttest.WriteProblem(w, r, api.ErrUnauthorized)
			return true
		})
		cluster.Nodes[0].CloseClientConnections()
		<-m.Done()
		if _, ok := m.Get("acct/1"); !ok || !errors.Is(m.Err(), client.ErrUnauthorized) {
			t.Errorf("after the token was revoked: %v, %v", ok, m.Err())
		}
		if _, err := c.Mirror(t.Context(), ""); !errors.Is(err, client.ErrUnauthorized) {
			t.Errorf("from the beginning: %v", err)
		}
		cluster.Nodes[0].Intercept(nil)
		m = mirror(t, c, "")
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		<-m.Done()
		if !errors.Is(m.Err(), client.ErrClosed) {
			t.Errorf("after Close: %v", m.Err())
		}
	})
}

// unsteady makes the watches of a node end after a few bytes, as too old, or as too slow.
func unsteady(n *clienttest.Node, old *atomic.Int64, rng *rand.Rand) {
	n.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == api.PathKV {
			time.Sleep(10 * time.Millisecond) // so that watches also end during a listing
		}
		if r.URL.Path != api.PathWatch {
			return false
		}
		cursor := r.Header.Get(api.HeaderLastEventID)
		switch p := rng.IntN(10); {
		case p < 2 && cursor != "":
			old.Add(1)
			clienttest.WriteProblem(w, r, api.ErrCursorTooOld)
		case p < 4 && cursor != "":
			w.Header().Set("Content-Type", api.TypeEventStream)
			for _, event := range []string{api.EventReady, api.EventLagged} {
				fmt.Fprintf(w, "event: %s\ndata: {\"cursor\":%q}\nid: %s\n\n", event, cursor, cursor)
			}
		case p < 5:
			clienttest.WriteProblem(w, r, api.ErrUnavailable)
		default:
			n.Answer(&cutting{ResponseWriter: w, left: 100 + rng.IntN(600)}, r)
		}
		return true
	})
}

// TestMirrorOfAnUnsteadyCluster shows that the copy follows all changes of keys that come and go, while the streams break in all
// ways, and that the versions of a key never descend.
func TestMirrorOfAnUnsteadyCluster(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 3)
		c := newClient(t, client.Config{Nodes: cluster.Addrs()})
		var old atomic.Int64
		rng := seed.Rand(t)
		for _, n := range cluster.Nodes {
			unsteady(n, &old, seed.New(rng.Uint64(), "faults"))
		}
		m := mirror(t, c, "k/")
		seen := make(map[string]api.Version)
		look := func() {
			last := ""
			for it := range m.All() {
				if it.Version < seen[it.Key] || it.Key <= last || string(it.Value) != it.Key {
					t.Fatalf("%+v after version %d of it, and after %s", it, seen[it.Key], last)
				}
				last, seen[it.Key] = it.Key, it.Version
			}
		}
		for range 1500 {
			key := fmt.Sprint("k/", rng.IntN(100))
			var err error
			if rng.IntN(3) == 0 {
				err = c.Delete(t.Context(), key)
			} else {
				_, err = c.Put(t.Context(), key, []byte(key))
			}
			if err != nil {
				t.Fatal(err)
			}
			look()
		}
		var want []client.Item
		for it, err := range c.List(t.Context(), client.ListOptions{Prefix: "k/"}) {
			if err != nil {
				t.Fatal(err)
			}
			want = append(want, it)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for {
			changed := m.Changed()
			look()
			got := slices.Collect(m.All())
			if text(got...) == text(want...) && m.Len() == len(want) {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
				t.Fatalf("got  %s\nwant %s", text(got...), text(want...))
			}
		}
		if old.Load() == 0 {
			t.Error("no cursor was too old")
		}
	})
}
