package systemtest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestTokens uses an access token on every node of a cluster, also after a restart, and revokes it under an open watch.
func TestTokens(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := newSecuredFleet(t, 3)
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	f.Start(2)
	f.Ready(0, 1, 2)
	operator := f.Client()
	defer operator.Close()
	token, err := operator.CreateToken(t.Context(), api.TokenRequest{Name: "shop", Read: []string{"shop/"}, Write: []string{"shop/"}})
	if err != nil {
		t.Fatal(err)
	}
	f.Nodes[2].Kill()
	f.Start(2)
	f.Ready(2)

	tlsConfig, _ := fleet.Credentials()
	var last *client.Client
	for _, p := range f.Nodes {
		c, err := client.New(client.Config{Nodes: []string{p.HTTP}, Direct: true, MaxAttempts: 1, TLS: tlsConfig, Token: token.Token})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		f.Eventually(p.Name+" knows the token", func() bool { _, err := c.Cluster(t.Context()); return err == nil })
		if _, err := c.Put(t.Context(), "shop/a", []byte("1")); err != nil {
			t.Errorf("%s: %v", p.Name, err)
		}
		if _, err := c.Get(t.Context(), "other"); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("%s: a key outside the prefix: %v", p.Name, err)
		}
		for name, tx := range map[string]*client.Txn{
			"read":      client.NewTxn().Get("other"),
			"add":       client.NewTxn().Add("other", 1),
			"condition": client.NewTxn().IfAbsent("other").Put("shop/a", nil),
			"else":      client.NewTxn().IfAbsent("shop/b").ElsePut("other", nil),
		} {
			if _, err := c.Transact(t.Context(), tx); !errors.Is(err, api.ErrForbidden) {
				t.Errorf("%s: a transaction with a forbidden %s: %v", p.Name, name, err)
			}
		}
		last = c
	}

	w, err := last.Watch(t.Context(), "shop/")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := operator.RevokeToken(t.Context(), token.ID); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := w.Next(ctx); !errors.Is(err, api.ErrUnauthorized) {
		t.Errorf("the watch of a revoked token: %v", err)
	}
	if _, err := last.Get(t.Context(), "shop/a"); !errors.Is(err, api.ErrUnauthorized) {
		t.Errorf("a revoked token: %v", err)
	}
	if list, err := operator.Tokens(t.Context()); err != nil || len(list) != 0 {
		t.Errorf("tokens after the revocation: %v, %v", list, err)
	}
}
