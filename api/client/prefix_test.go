package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// The protected key follows several pages of ordinary ones.
func TestDeletePrefixRefusesAProtectedKeyBeforeItDeletes(t *testing.T) {
	for want, write := range map[string]*client.Txn{
		`"kz/{1}" is a journal's counter: use "ringkv journal delete"`: client.NewTxn().Append("kz/{1}", nil),
		`"kz/group/journals" belongs to a consumer group`:              defined("kz/", keyformat.Active),
		`"kz/{1}" belongs to a consumer group: use "ringkv group delete"`: managedTxn().
			PutAs("kz/{1}", keyformat.TypePosition, []byte("1@0")),
	} {
		testnet.Run(t, want, func(t *testing.T) {
			m := newMarket(t)
			if _, err := m.c.Import(t.Context(), numbered(3000), client.ImportOptions{}); err != nil {
				t.Fatal(err)
			}
			m.commit(write)
			before := m.keys()
			n, err := m.c.DeletePrefix(t.Context(), "k")
			if n != 0 || !errors.Is(err, client.ErrProtected) || !strings.Contains(err.Error(), want) || !slices.Equal(m.keys(), before) {
				t.Errorf("got %d, %v, and %d of %d keys", n, err, len(m.keys()), len(before))
			}
		})
	}
}

// 32 MiB have room for 27,963 keys of 1,000 bytes. A listing begins with two pages of 500 keys. Its later pages end at 4 MiB.
func TestDeletePrefixListsTwiceOnlyWhatItCannotHold(t *testing.T) {
	for keys, wantPages := range map[int]int64{1500: 3, 28_500: 2 + 7 + 2} {
		testnet.Run(t, fmt.Sprint(keys), func(t *testing.T) {
			m := newMarket(t)
			items := make([]client.Item, keys)
			for i := range items {
				items[i].Key = fmt.Sprintf("k%0999d", i)
			}
			if _, err := m.c.Import(t.Context(), itemsOf(items...), client.ImportOptions{}); err != nil {
				t.Fatal(err)
			}
			var pages atomic.Int64
			m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == api.PathKV {
					pages.Add(1)
				}
				return false
			})
			if n, err := m.c.DeletePrefix(t.Context(), "k"); n != keys || err != nil || pages.Load() != wantPages {
				t.Errorf("got %d, %v, after %d pages; want %d pages", n, err, pages.Load(), wantPages)
			}
			mustCount(t, m.c, 0)
		})
	}
}

func TestDeleteItemsStopsAtACounter(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 400)
		n, err := m.c.DeleteItems(t.Context(), m.c.List(t.Context(), client.ListOptions{KeysOnly: true}), nil)
		if n != 0 || !errors.Is(err, client.ErrProtected) {
			t.Errorf("got %d, %v", n, err)
		}
		mustCount(t, m.c, 401)
	})
}
