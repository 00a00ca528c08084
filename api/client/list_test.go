package client_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestListFolded lists keys as a file manager shows them, in pages of every size.
func TestListFolded(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
		for _, key := range []string{"a", "b/1", "b/2", "b/c/3", "b0", "b\xff/1", "b\xff/2", "c/", "d"} {
			if _, err := c.Put(t.Context(), key, []byte("v")); err != nil {
				t.Fatal(err)
			}
		}
		for _, test := range []struct {
			opts client.ListOptions
			want []string
		}{
			{client.ListOptions{}, []string{"a v", "b/ folded", "b0 v", "b\xff/ folded", "c/ folded", "d v"}},
			{client.ListOptions{Prefix: "b/"}, []string{"b/1 v", "b/2 v", "b/c/ folded"}},
			{client.ListOptions{Start: "b/2", End: "b1"}, []string{"b/ folded", "b0 v"}},
			{client.ListOptions{Limit: 2}, []string{"a v", "b/ folded"}},
		} {
			for size := range 8 { // 0: the default
				for _, reverse := range []bool{false, true} {
					opts, want := test.opts, slices.Clone(test.want)
					opts.Delimiter, opts.PageSize, opts.Reverse = "/", size, reverse
					if reverse && opts.Limit > 0 {
						continue
					}
					if reverse {
						slices.Reverse(want)
					}
					var got []string
					for item, err := range c.List(t.Context(), opts) {
						if err != nil {
							t.Fatal(err)
						}
						if item.Folded {
							item.Value = []byte("folded")
						}
						got = append(got, fmt.Sprintf("%s %s", item.Key, item.Value))
					}
					if !slices.Equal(got, want) {
						t.Errorf("%+v: %q, want %q", opts, got, want)
					}
				}
			}
		}
	})
}

// TestFoldedIsNoKey shows that what stands for several keys is neither written nor deleted.
func TestFoldedIsNoKey(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
		if _, err := c.Put(t.Context(), "b/1", nil); err != nil {
			t.Fatal(err)
		}
		folded := c.List(t.Context(), client.ListOptions{Delimiter: "/"})
		if _, err := c.Import(t.Context(), folded, client.ImportOptions{}); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("import: %v", err)
		}
		if _, err := c.DeleteItems(t.Context(), folded, nil); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("delete: %v", err)
		}
		if n, err := c.Count(t.Context(), ""); n != 1 || err != nil {
			t.Errorf("%d keys, %v", n, err)
		}
	})
}
