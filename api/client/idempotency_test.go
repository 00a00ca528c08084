package client_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/internal/idempotency"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
)

// TestGeneratedKeysHavePlacesFromTheirLevel checks where the responses to an import and to a transaction with ExactlyOnce are stored. A
// node of 0.9.0 would look for a key with a place in another partition than a newer node, so such a cluster must get none.
func TestGeneratedKeysHavePlacesFromTheirLevel(t *testing.T) {
	for level, placed := range map[string]bool{"": false, "17": false, "18": true, "19": true} {
		testnet.Run(t, "level "+level, func(t *testing.T) { checkPlaces(t, level, placed) })
	}
}

func checkPlaces(t *testing.T, level string, placed bool) {
	sent := make(chan string, 10) // idempotency keys
	cluster := newCluster(t, 1)
	cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if level != "" {
			w.Header().Set(api.HeaderLevel, level)
		}
		if r.URL.Path == api.PathTxn {
			sent <- r.Header.Get(api.HeaderIdempotencyKey)
		}
		return false
	})
	kv := newClient(t, client.Config{Nodes: cluster.Addrs()})
	view, err := kv.Ring(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	rg, err := ring.New(len(view.Partitions))
	if err != nil {
		t.Fatal(err)
	}
	shop := kv.WithPrefix("shop/")
	for i := range 20 {
		key := fmt.Sprintf("k%d", i)
		if i%2 == 0 {
			_, err = shop.Import(t.Context(), itemsOf(client.Item{Key: key}), client.ImportOptions{})
		} else {
			_, err = shop.Transact(t.Context(), client.NewTxn(client.ExactlyOnce()).Put(key, nil))
		}
		if err != nil {
			t.Fatal(err)
		}
		once := <-sent
		if once == "" || (idempotency.Place(once) != "") != placed {
			t.Fatalf("%s has the idempotency key %q; want a place: %t", key, once, placed)
		}
		hash := idempotency.Hash("", once)
		if got, want := rg.Partition(hash[:]), rg.Partition([]byte("shop/"+key)); placed && got != want {
			t.Errorf("%s: the response to %q is in partition %d, want %d", key, once, got, want)
		}
	}
}
