package client_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestValidUntilFollowsRenewals(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		const ttl = 3 * time.Second
		l, err := c.Lock(t.Context(), "m", client.LockTTL(ttl))
		if err != nil {
			t.Fatal(err)
		}
		first, renewed := l.ValidUntil()
		select {
		case <-renewed:
		case <-l.Lost():
			t.Fatal("the lock was lost")
		}
		if next, _ := l.ValidUntil(); !next.After(first) || time.Until(next) >= ttl {
			t.Errorf("valid for %v, and for %v before the renewal", time.Until(next), time.Until(first))
		}
	})
}
