//go:build unix

package wholetest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestGracefulStopFailsNoOtherKindOfRequest covers the requests that TestGracefulStopsFailNoRequest does not send.
func TestGracefulStopFailsNoOtherKindOfRequest(t *testing.T) {
	tier.Search(t)
	for _, rtt := range []time.Duration{10 * time.Millisecond, 100 * time.Millisecond} {
		t.Run(fmt.Sprint(rtt), func(t *testing.T) {
			s := distantShape(4, 8, rtt)
			s.tls, s.fsync = true, 10*time.Millisecond
			playScript(t, s, func(w *world) {
				requests := append(otherRequests(), request{"Redis pipeline", w.pipelineAtFirstNode})
				for i := range 6 {
					w.stopBeside(requests, w.nodes[0], w.nodes[1+i%3])
				}
			})
		})
	}
}

// stopBeside restarts nodes together, while clients that never retry send requests to another node.
func (w *world) stopBeside(requests []request, via *node, stopping ...*node) {
	w.stopApartBeside(requests, via, 0, stopping...)
}

// stopApartBeside is stopBeside, but the first node begins its stop by headStart before the others.
func (w *world) stopApartBeside(requests []request, via *node, headStart time.Duration, stopping ...*node) {
	var sent atomic.Int64
	sent.Store(w.now().Microseconds()) // above the numbers of earlier calls
	c := w.newClient(w.desk, client.Config{Nodes: []string{via.http()}, Direct: true, MaxAttempts: 1})
	defer c.Close()
	end := repeatRequests(w, 2*len(requests), func(_ context.Context, i int) {
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		r := requests[i%len(requests)]
		if err := r.do(ctx, c, sent.Add(1)); err != nil {
			w.fail("%s beside the stop of %v: %v", r.name, stopping, err)
		}
		time.Sleep(time.Duration(20+i) * time.Millisecond)
	})
	w.pass(between(w.rng, 500*time.Millisecond, 2*time.Second))
	w.event("stop %v, the first with a head start of %v", stopping, headStart)
	stopping[0].process.stop()
	time.Sleep(headStart)
	w.stopNodes(stopping...)
	w.pass(300 * time.Millisecond)
	end()
	for _, n := range stopping {
		w.start(n)
	}
	w.pass(12 * time.Second)
}

func otherRequests() []request {
	key := func(prefix string, n int64) string { return fmt.Sprint(prefix, n%200) }
	return []request{
		{"put", func(ctx context.Context, c *client.Client, n int64) error {
			return errorOf(c.Put(ctx, key("put/", n), nil))
		}},
		{"list", func(ctx context.Context, c *client.Client, _ int64) error {
			return listAll(ctx, c, client.ListOptions{Prefix: "put/", PageSize: 50})
		}},
		{"several keys", func(ctx context.Context, c *client.Client, n int64) error {
			return errorOf(c.GetMany(ctx, []string{key("put/", n), key("put/", n+1), key("put/", n+2), key("put/", n+3)}))
		}},
		{"stale read", func(ctx context.Context, c *client.Client, n int64) error {
			return errorOf(c.Exists(ctx, key("put/", n), client.Stale()))
		}},
		{"transaction that only reads", func(ctx context.Context, c *client.Client, n int64) error {
			return errorOf(c.Transact(ctx, client.NewTxn().Get(key("from/", n)).Get(key("to/", n))))
		}},
		{"append", func(ctx context.Context, c *client.Client, n int64) error {
			txn := client.NewTxn().Append(fmt.Sprintf("ledger/{%d}", n%4), []byte("x")).Put(key("o/", n), nil)
			return errorOf(c.Transact(ctx, txn.IdempotencyKey(fmt.Sprint("a", n))))
		}},
		{"interactive transaction", func(ctx context.Context, c *client.Client, _ int64) error {
			return c.Txn(ctx, func(tx *client.Tx) error {
				if _, err := tx.Get(ctx, "upd"); err != nil && !errors.Is(err, client.ErrNotFound) {
					return err
				}
				tx.Put("upd", nil)
				return nil
			})
		}},
		{"lock without waiting", func(ctx context.Context, c *client.Client, n int64) error {
			l, err := c.TryLock(ctx, fmt.Sprint("l", n))
			if err != nil {
				return err
			}
			return l.Unlock(ctx)
		}},
		{"watch", func(ctx context.Context, c *client.Client, n int64) error {
			k := fmt.Sprint("w/", n, "/")
			watcher, err := c.Watch(ctx, k)
			if err != nil {
				return err
			}
			defer watcher.Close()
			if _, err := c.Put(ctx, k, nil); err != nil {
				return err
			}
			return errorOf(watcher.Next(ctx))
		}},
		{"delete by prefix", func(ctx context.Context, c *client.Client, _ int64) error {
			return errorOf(c.DeletePrefix(ctx, "put/1"))
		}},
		{"ephemeral key", func(ctx context.Context, c *client.Client, n int64) error {
			e, err := c.PutEphemeral(ctx, fmt.Sprint("e/", n), nil, 10*time.Second)
			if err != nil {
				return err
			}
			return e.Close(ctx)
		}},
		{"token", func(ctx context.Context, c *client.Client, n int64) error {
			t, err := c.CreateToken(ctx, api.TokenRequest{Name: fmt.Sprint("t", n), Read: []string{"a"}})
			if err != nil {
				return err
			}
			return c.RevokeToken(ctx, t.ID)
		}},
		{"status", func(ctx context.Context, c *client.Client, _ int64) error {
			time.Sleep(100 * time.Millisecond)
			return errors.Join(errorOf(c.Health(ctx)), errorOf(c.Cluster(ctx)), errorOf(c.Moves(ctx)), errorOf(c.Tokens(ctx)))
		}},
	}
}

func listAll(ctx context.Context, c *client.Client, o client.ListOptions) error {
	for _, err := range c.List(ctx, o) {
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *world) pipelineAtFirstNode(ctx context.Context, _ *client.Client, n int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn := w.dialRedisWith(ctx, w.secret.Operator())
	commands := []string{"SET r# v", "INCR c#", "MSET a# 1 b# 2"}
	var out []byte
	for _, command := range commands {
		args := strings.Fields(strings.ReplaceAll(command, "#", fmt.Sprint(n)))
		out = fmt.Appendf(out, "*%d\r\n", len(args))
		for _, arg := range args {
			out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	if _, err := conn.Write(out); err != nil {
		return err
	}
	replies := bufio.NewReader(conn)
	for _, command := range commands {
		if line, err := replies.ReadString('\n'); err != nil || line[0] == '-' {
			return errors.Join(fmt.Errorf("%s: %q", command, line), err)
		}
	}
	return nil
}
