package client_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

func TestValidUntilFollowsRenewals(t *testing.T) {
	cluster := clienttest.New(1)
	defer cluster.Close()
	c, err := client.New(client.Config{Nodes: cluster.Addrs()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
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
}
