package client_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// weakening marks entity tags as weak, as a proxy that compresses does.
type weakening struct{ http.ResponseWriter }

func (w weakening) WriteHeader(status int) {
	if tag := w.Header().Get(api.HeaderETag); tag != "" {
		w.Header().Set(api.HeaderETag, "W/"+tag)
	}
	w.ResponseWriter.WriteHeader(status)
}

func TestWeakenedETagIsSentInItsStrongForm(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		node := newCluster(t, 1).Nodes[0]
		proxy := newTunnel(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { node.ServeHTTP(weakening{w}, r) }))
		c := newClient(t, client.Config{Nodes: []string{proxy.addr()}, Direct: true, HTTPClient: hc})
		mustPut(t, c, "k", "old")
		item, err := c.Get(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		if res, err := c.Put(t.Context(), "k", nil, client.IfMatch(item.Version)); res.Version != 2 {
			t.Errorf("version %d, %v", res.Version, err)
		}
	})
}

func TestEmptyArgumentsDestroyNothing(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		ctx := t.Context()
		transact := func(txn *client.Txn) error { return errorOf(c.Transact(ctx, txn)) }
		for name, err := range map[string]error{
			"put without versions":    errorOf(c.Put(ctx, "acct/1", nil, client.IfMatch())),
			"delete without versions": c.Delete(ctx, "acct/1", client.IfMatch()),
			"version 0":               c.Delete(ctx, "acct/1", client.IfMatch(0)),
			"zero condition":          c.Delete(ctx, "acct/1", client.Condition{}),
			"idempotency key":         c.Delete(ctx, "acct/1", client.IdempotencyKey("")),
			"key":                     c.WithPrefix("acct/1").Delete(ctx, ""),
			"prefix":                  errorOf(c.DeletePrefix(ctx, "")),
			"prefix below a prefix":   errorOf(c.WithPrefix("acct/").DeletePrefix(ctx, "")),
			"range":                   transact(client.NewTxn().DeleteRange(client.Range{})),
			"limit of a range":        transact(client.NewTxn().DeleteFirst(client.Range{Prefix: "{q}/"}, 0).Delete("acct/1")),
			"version in a txn":        transact(client.NewTxn().IfVersion("acct/1", 0).Delete("acct/1")),
			"key of a condition":      transact(client.NewTxn().IfAbsent("").Delete("acct/1")),
			"fencing token":           transact(client.NewTxn().IfLock("free", 0).Delete("acct/1")),
		} {
			if !errors.Is(err, client.ErrInvalid) && !errors.Is(err, client.ErrConditionFailed) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if got := balances(t, c); got != "150 -7" {
			t.Errorf("balances %s", got)
		}
	})
}

func TestReusedKeyNamesTheEarlierStatus(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		for _, test := range []struct {
			key    string
			status int
		}{{"paid", http.StatusOK}, {"refused for want of money", http.StatusPreconditionFailed}} {
			_, _ = c.Transact(t.Context(), transfer().IdempotencyKey(test.key))
			_, err := c.Transact(t.Context(), transfer().Put("time", nil).IdempotencyKey(test.key))
			if reused, ok := errors.AsType[*client.KeyReusedError](err); !ok || reused.EarlierStatus != test.status || !errors.Is(err, client.ErrKeyReused) {
				t.Errorf("%s: %v", test.key, err)
			}
		}
	})
}
