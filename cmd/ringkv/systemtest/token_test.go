package systemtest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/tier"
)

// TestTokens uses an access token on every node of a cluster, also after a restart, and revokes it under an open watch.
func TestTokens(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f := newSecuredFleet(t, 3)
	f.start(0)
	f.ready(0)
	f.start(1)
	f.start(2)
	f.ready(0, 1, 2)
	operator := f.client()
	defer operator.Close()
	token, err := operator.CreateToken(t.Context(), api.TokenRequest{Name: "shop", Read: []string{"shop/"}, Write: []string{"shop/"}})
	if err != nil {
		t.Fatal(err)
	}
	f.nodes[2].kill()
	f.start(2)
	f.ready(2)

	tlsConfig, _ := credentials()
	var last *client.Client
	for _, p := range f.nodes {
		c, err := client.New(client.Config{Nodes: []string{p.http}, Direct: true, MaxAttempts: 1, TLS: tlsConfig, Token: token.Token})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		f.eventually(p.name+" knows the token", func() bool { _, err := c.Cluster(t.Context()); return err == nil })
		if _, err := c.Put(t.Context(), "shop/a", []byte("1")); err != nil {
			t.Errorf("%s: %v", p.name, err)
		}
		if _, err := c.Get(t.Context(), "other"); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("%s: a key outside the prefix: %v", p.name, err)
		}
		for name, tx := range map[string]*client.Txn{
			"read":      client.NewTxn().Get("other"),
			"add":       client.NewTxn().Add("other", 1),
			"condition": client.NewTxn().IfAbsent("other").Put("shop/a", nil),
			"else":      client.NewTxn().IfAbsent("shop/b").ElsePut("other", nil),
		} {
			if _, err := c.Transact(t.Context(), tx); !errors.Is(err, api.ErrForbidden) {
				t.Errorf("%s: a transaction with a forbidden %s: %v", p.name, name, err)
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
