package client_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
)

// TestImportUsesOnePartition checks that each batch of an import has its idempotency record in the partition of its keys.
func TestImportUsesOnePartition(t *testing.T) {
	for _, c := range []struct{ name, token, principal string }{
		{name: "without access control"},
		{name: "token of an older release", token: "rkv-shop", principal: "55efe887dc2632e7"},
		{name: "token", token: keyformat.NewToken([32]byte{1}, "0123456789abcdef"), principal: "0123456789abcdef"},
		{name: "operator", token: "rkv-operator-x"},
	} {
		testnet.Run(t, c.name, func(t *testing.T) { checkOnePartition(t, c.token, c.principal) })
	}
}

func checkOnePartition(t *testing.T, token, principal string) {
	sent := make(chan string, 10) // idempotency keys
	cluster := newCluster(t, 1)
	cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == api.PathTxn {
			sent <- r.Header.Get(api.HeaderIdempotencyKey)
		}
		return false
	})
	kv := newClient(t, client.Config{Nodes: cluster.Addrs(), Token: token})
	view, err := kv.Ring(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	rg, err := ring.New(len(view.Partitions))
	if err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		key := fmt.Sprintf("k%d", i)
		if _, err := kv.Import(t.Context(), itemsOf(client.Item{Key: key}), client.ImportOptions{}); err != nil {
			t.Fatal(err)
		}
		once := <-sent
		hash := keyformat.IdempotencyHash(principal, once)
		if got, want := rg.Partition(hash[:]), rg.Partition([]byte(key)); once == "" || got != want {
			t.Errorf("%s: the record of %q is in partition %d, want %d", key, once, got, want)
		}
	}
}
