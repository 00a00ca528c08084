package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

func TestTrimKeepsWhatIsNotShipped(t *testing.T) {
	c := withOrders(t)
	if err := trim(t.Context(), c); err == nil || messages(t, c) != 2 {
		t.Fatalf("before the first worker: %v, and %d messages are left", err, messages(t, c))
	}
	shipUntil(t, c, "parcels/b")
	for _, number := range []string{"c", "d"} {
		if err := order(t.Context(), c, number); err != nil {
			t.Fatal(err)
		}
	}
	if err := trim(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	shipUntil(t, c, "parcels/d")
	if err := trim(t.Context(), c); err != nil || messages(t, c) != 1 || shippedOrders(t, c) != "a=1b=1c=1d=1" {
		t.Errorf("got %v, %d messages, and the parcels %q", err, messages(t, c), shippedOrders(t, c))
	}
}

// shipUntil runs a worker until it has written a key.
func shipUntil(t *testing.T, c *client.Client, key string) {
	t.Helper()
	ctx, stop := context.WithCancelCause(t.Context())
	parcel, err := c.Watch(ctx, key)
	if err != nil {
		t.Fatal(err)
	}
	defer parcel.Close()
	shipped := make(chan struct{})
	go func() {
		defer close(shipped)
		stop(ship(ctx, c))
	}()
	if _, err := parcel.Next(ctx); err != nil {
		t.Error(err, context.Cause(ctx))
	}
	stop(nil)
	<-shipped
}

func messages(t *testing.T, c *client.Client) int {
	t.Helper()
	n, err := c.Count(t.Context(), outbox+"/")
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestShipStopsAtALostMessage(t *testing.T) {
	c := withOrders(t)
	if err := c.Delete(t.Context(), client.EntryKey(outbox, 1)); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancelCause(t.Context())
	log.SetOutput(stopAtLog(stop))
	err := ship(ctx, c)
	log.SetOutput(os.Stderr)
	if logged := fmt.Sprint(context.Cause(ctx)); !strings.Contains(logged, "entry 1 ") || shippedOrders(t, c) != "" {
		t.Errorf("got %v, with the log %q and the parcels %q", err, logged, shippedOrders(t, c))
	}
}

// stopAtLog ends a context with the first line of the log as its cause.
type stopAtLog context.CancelCauseFunc

func (stop stopAtLog) Write(line []byte) (int, error) {
	stop(errors.New(string(line)))
	return len(line), nil
}

// The recipe of 0.6.0 has shipped order a, and has kept its message.
func TestShipRefusesThePositionOfAnOlderRecipe(t *testing.T) {
	c := withOrders(t)
	if _, err := c.Put(t.Context(), "shipping/position", []byte("1.0")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := ship(ctx, c); !strings.Contains(fmt.Sprint(err), "ringkv group create") || shippedOrders(t, c) != "" {
		t.Errorf("got %v, and the parcels %q", err, shippedOrders(t, c))
	}
}

// shippedOrders returns each order with its number of parcels, as in "a=1b=1".
func shippedOrders(t *testing.T, c *client.Client) (orders string) {
	t.Helper()
	for item, err := range c.List(t.Context(), client.ListOptions{Prefix: "parcels/"}) {
		if err != nil {
			t.Fatal(err)
		}
		orders += strings.TrimPrefix(item.Key, "parcels/") + "=" + string(item.Value)
	}
	return orders
}

// withOrders returns the client of a cluster with the orders a and b.
func withOrders(t *testing.T) *client.Client {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs(), ReadTimeout: time.Minute, WriteTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := errors.Join(order(t.Context(), c, "a"), order(t.Context(), c, "b")); err != nil {
		t.Fatal(err)
	}
	return c
}
