package client_test

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

// The node refuses each attempt after an eighth of the time that the attempt allows, and its answer takes 600 ms.
func TestRefusedWriteLearnsItsOutcome(t *testing.T) {
	for name, write := range map[string]func(context.Context, *client.Client) error{
		"put":         func(ctx context.Context, c *client.Client) error { return errorOf(c.Put(ctx, "k", nil)) },
		"delete":      func(ctx context.Context, c *client.Client) error { return c.Delete(ctx, "k") },
		"transaction": func(ctx context.Context, c *client.Client) error { return errorOf(c.Transact(ctx, transfer())) },
		"own key": func(ctx context.Context, c *client.Client) error {
			return errorOf(c.Transact(ctx, transfer().IdempotencyKey("1")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			transports(t, func(t *testing.T, hc *http.Client) {
				cluster := newCluster(t, 1)
				c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true, HTTPClient: hc})
				for total := 5 * time.Second; total < 8*time.Second; total += 250 * time.Millisecond {
					deadline := time.Now().Add(total)
					var attempts atomic.Int32
					cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
						if r.Method == http.MethodGet {
							return false
						}
						attempts.Add(1)
						ms, err := strconv.Atoi(r.Header.Get(api.HeaderTimeoutMs))
						allowed := time.Duration(ms) * time.Millisecond
						if left := time.Until(deadline); err != nil || allowed < total/8 || allowed > left-total/8 {
							t.Errorf("with %v of %v left, the node gets %v: %v", left, total, allowed, err)
						}
						time.Sleep(allowed/8 + 600*time.Millisecond)
						clienttest.WriteProblem(w, r, api.ErrOverloaded)
						return true
					})
					ctx, cancel := context.WithDeadline(t.Context(), deadline)
					err := write(ctx, c)
					cancel()
					if !errors.Is(err, client.ErrOverloaded) || errors.Is(err, client.ErrUnknownOutcome) || attempts.Load() < 2 {
						t.Errorf("%d attempts in %v: %v", attempts.Load(), total, err)
					}
				}
			})
		})
	}
}

// The reserve of a call is at its end. An attempt that ends long before it keeps only a fifth of its own time.
func TestDistantDeadlineShortensNoAttempt(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true, HTTPClient: hc, WriteTimeout: 5 * time.Second})
		var allowed atomic.Int64
		cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if ms, err := strconv.ParseInt(r.Header.Get(api.HeaderTimeoutMs), 10, 64); err == nil {
				allowed.Store(ms)
			}
			return false
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := c.Put(ctx, "k", nil); err != nil || allowed.Load() < 3900 || allowed.Load() > 4000 {
			t.Errorf("the node gets %d ms of 5 s: %v", allowed.Load(), err)
		}
	})
}
