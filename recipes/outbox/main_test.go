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

const positionKey = "shipping/{orders}"

// TestShipContinuesAtAChosenPosition has the positions that an operator may store after a restore or an upgrade.
// "" stands for none.
func TestShipContinuesAtAChosenPosition(t *testing.T) {
	for position, want := range map[string]string{"": "a=1", "0.0": "a=1", "start": "a=1", "1.0": "b=1"} {
		t.Run(position, func(t *testing.T) {
			ctx, stop := context.WithCancelCause(t.Context())
			c := withOrders(t, position)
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
			if _, err := parcels.Next(ctx); err != nil {
				t.Error(err, context.Cause(ctx))
			}
			stop(nil)
			<-shipped
			if got := shippedOrders(t, c); !strings.HasPrefix(got, want) {
				t.Errorf("got %q, want %q first", got, want)
			}
		})
	}
}

func TestShipStopsAtALostOrChangedMessage(t *testing.T) {
	first := client.EntryKey(outbox, 1)
	for position, change := range map[string]*client.Txn{"": client.NewTxn().Delete(first), "1.999": client.NewTxn().Touch(first, 0)} {
		c := withOrders(t, position)
		if _, err := c.Transact(t.Context(), change); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancelCause(t.Context())
		log.SetOutput(stopAtLog(stop))
		err := ship(ctx, c)
		log.SetOutput(os.Stderr)
		if logged := fmt.Sprint(context.Cause(ctx)); !strings.Contains(logged, "entry 1 ") || shippedOrders(t, c) != "" {
			t.Errorf("at position %q: %v, with the log %q and the parcels %q", position, err, logged, shippedOrders(t, c))
		}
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
	c := withOrders(t, "")
	if _, err := c.Put(t.Context(), "shipping/position", []byte("1.0")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := ship(ctx, c); !errors.Is(err, errOldPosition) || shippedOrders(t, c) != "" {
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

// withOrders returns the client of a cluster with the orders a and b and a stored position.
func withOrders(t *testing.T, position string) *client.Client {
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
	return c
}
