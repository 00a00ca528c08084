package client_test

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// A second page would have another moment.
func TestSnapshotIsOnePageOrOneStream(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
		if _, err := c.Import(t.Context(), numbered(1100), client.ImportOptions{}); err != nil {
			t.Fatal(err)
		}
		list := func(opts client.ListOptions) (items []string) {
			for it, err := range c.List(t.Context(), opts) {
				if err != nil {
					t.Fatal(err)
				}
				items = append(items, it.Key+"="+string(it.Value))
			}
			return items
		}
		var snapshots, cursors atomic.Int32
		cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Query().Get(api.QueryConsistency) == string(api.Snapshot) {
				snapshots.Add(1)
			}
			if r.URL.Query().Has(api.QueryCursor) {
				cursors.Add(1)
			}
			return false
		})
		for opts, requests := range map[*client.ListOptions]int32{
			{}: 2, {Limit: 1000}: 1, {Limit: 1050, Reverse: true, KeysOnly: true}: 2, {Prefix: "k2"}: 1, {Start: "k10", End: "k99"}: 2,
		} {
			want := list(*opts)
			snapshots.Store(0)
			cursors.Store(0)
			opts.Snapshot = true
			if got := list(*opts); !slices.Equal(got, want) || snapshots.Load() != requests || cursors.Load() > 0 {
				t.Errorf("%+v: %d items, want %d; %d snapshots, %d cursors", opts, len(got), len(want), snapshots.Load(), cursors.Load())
			}
		}
	})
}

// The page is full, but the client leaves out the key that is its prefix alone.
func TestSnapshotOfPrefixedClientHasOneMoment(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs(), Direct: true})
		put := func(value string) {
			txn := client.NewTxn().Put("p/", nil).Put("p/a", []byte(value)).Put("p/b", []byte(value))
			if _, err := c.Transact(t.Context(), txn); err != nil {
				t.Fatal(err)
			}
		}
		put("1")
		values := ""
		for it, err := range c.WithPrefix("p/").List(t.Context(), client.ListOptions{Snapshot: true, Limit: 2}) {
			if err != nil {
				t.Fatal(err)
			}
			values += string(it.Value)
			put("2")
		}
		if values != "11" {
			t.Errorf("the values are %q", values)
		}
	})
}

func TestSnapshotDoesNotGoOnAtAnotherNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 2)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set(api.HeaderContentType, api.TypeNDJSON)
			_, _ = w.Write([]byte(`{"key":"k0","value":"0","version":1}` + "\n"))
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		})
		if n, err := c.Export(t.Context(), io.Discard, client.ExportOptions{Snapshot: true}); n != 1 || !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("%d keys, %v", n, err)
		}
	})
}
