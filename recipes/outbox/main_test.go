package main

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

// TestShipContinuesAtAChosenPosition has the positions that an operator may store after a restore. "" stands for none.
func TestShipContinuesAtAChosenPosition(t *testing.T) {
	for position, want := range map[string]string{"": "parcels/a", "0.0": "parcels/a", "start": "parcels/a", "1.0": "parcels/b"} {
		t.Run(position, func(t *testing.T) {
			ctx, stop := context.WithCancelCause(t.Context())
			_, c := withOrders(t, position)
			parcels, err := c.Watch(ctx, "parcels/")
			if err != nil {
				t.Fatal(err)
			}
			defer parcels.Close()
			shipped := make(chan struct{})
			go func() {
				defer close(shipped)
				stop(ship(ctx, c))
			}()
			if first, err := parcels.Next(ctx); err != nil || first.Key != want {
				t.Errorf("got %q, %v; want %q", first.Key, err, want)
			}
			stop(nil)
			<-shipped
		})
	}
}

func TestShipStopsAtALostOrChangedMessage(t *testing.T) {
	first := client.EntryKey(outbox, 1)
	for position, change := range map[string]*client.Txn{"": client.NewTxn().Delete(first), "1.999": client.NewTxn().Touch(first, 0)} {
		_, c := withOrders(t, position)
		if _, err := c.Transact(t.Context(), change); err != nil {
			t.Fatal(err)
		}
		if err := ship(t.Context(), c); !strings.HasSuffix(adviceFor(err), "ringkv put shipping/position 1.0") {
			t.Errorf("at position %q: %v, with the advice %q", position, err, adviceFor(err))
		}
	}
}

// Another consumer handles both messages, and deletes the first, after this one has read the stored position.
func TestFasterConsumerIsNoLoss(t *testing.T) {
	cluster, c := withOrders(t, "")
	cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == api.PathKV {
			if _, err := c.Transact(t.Context(), client.NewTxn().Put(positionKey, []byte("2.0")).Delete(client.EntryKey(outbox, 1))); err != nil {
				t.Error(err)
			}
		}
		return false
	})
	if err := ship(t.Context(), c); !errors.Is(err, client.ErrConditionFailed) || adviceFor(err) != "" {
		t.Error(err)
	}
}

// withOrders returns a cluster with the orders a and b and a stored position, and its client.
func withOrders(t *testing.T, position string) (*clienttest.Cluster, *client.Client) {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs(), ReadTimeout: time.Minute, WriteTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if position != "" {
		_, err = c.Put(t.Context(), positionKey, []byte(position))
	}
	if err := errors.Join(err, order(t.Context(), c, "a"), order(t.Context(), c, "b")); err != nil {
		t.Fatal(err)
	}
	return cluster, c
}
