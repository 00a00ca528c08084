package keyformat_test

import (
	"encoding/hex"
	"testing"

	"github.com/ringkv/ringkv/internal/keyformat"
)

// TestHash has the SHA-256 of the principal's length, the principal and the key. Clusters have stored records under these hashes.
func TestHash(t *testing.T) {
	for _, c := range []struct{ principal, key, want string }{
		{"", "k", "f6dc1034b093dd79d1b96f328cb1e489"},
		{"t1", "k", "61750b51d5e3c27ad9d305a2d888799c"},
		{"t", "1k", "51e212773caea1654eb95fb085bd4d1e"},
	} {
		if got := keyformat.IdempotencyHash(c.principal, c.key); hex.EncodeToString(got[:]) != c.want {
			t.Errorf("Hash(%q, %q) = %x, want %s", c.principal, c.key, got, c.want)
		}
	}
}
