package idempotency_test

import (
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/api/internal/idempotency"
	"github.com/ringkv/ringkv/ring"
)

// TestHash has the SHA-256 of the principal's length, the principal and the key. Clusters have stored records under these hashes.
func TestHash(t *testing.T) {
	for _, c := range []struct{ principal, key, want string }{
		{"", "k", "f6dc1034b093dd79d1b96f328cb1e489"},
		{"t1", "k", "61750b51d5e3c27ad9d305a2d888799c"},
		{"t", "1k", "51e212773caea1654eb95fb085bd4d1e"},
		{"", "ringkv-at-000-k", "7bf74d7d8b545ae5c65425e1925ce1c4"},
		{"t1", "ringkv-at-fff-k", "7bfa497de8e5db6f7e348a5249498043"},
	} {
		if got := idempotency.Hash(c.principal, c.key); hex.EncodeToString(got[:]) != c.want {
			t.Errorf("Hash(%q, %q) = %x, want %s", c.principal, c.key, got, c.want)
		}
	}
}

func TestEveryPlaceIsItsPartition(t *testing.T) {
	largest, _ := ring.New(4096)
	for p := range ring.PartitionID(4096) {
		key := fmt.Sprintf("ringkv-at-%03x-k", int(p))
		if hash := idempotency.Hash("shop", key); largest.Partition(hash[:]) != p {
			t.Fatalf("the hash of %q is in partition %d", key, largest.Partition(hash[:]))
		}
	}
}

func TestNewKeyLiesBesideItsKeyInEveryRing(t *testing.T) {
	for partitions := 1; partitions <= 4096; partitions *= 2 {
		r, _ := ring.New(partitions)
		for i := range 100 {
			key := fmt.Appendf(nil, []string{"order/%d", "{%d}/\xff"}[i%2], i)
			if hash := idempotency.Hash("", idempotency.NewKey(key)); r.Partition(hash[:]) != r.Partition(key) {
				t.Fatalf("%d partitions: the response for %q is in partition %d, want %d", partitions, key, r.Partition(hash[:]), r.Partition(key))
			}
		}
	}
}

func TestPlace(t *testing.T) {
	for key, want := range map[string]string{
		"ringkv-at-07f-x": "ringkv-at-07f-",
		"ringkv-at-07f-":  "ringkv-at-07f-",
		"ringkv-at-07f":   "",
		"ringkv-at-07F-x": "",
		"ringkv-at-0x7-x": "",
		"ringkv-at-+7f-x": "",
		"ringkv-at-07f0-": "",
		"payment-9":       "",
		"":                "",
	} {
		if got := idempotency.Place(key); got != want {
			t.Errorf("Place(%q) = %q, want %q", key, got, want)
		}
	}
}
