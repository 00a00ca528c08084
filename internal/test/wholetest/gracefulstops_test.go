//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const stopsOfARun = 10

// TestGracefulStopsFailNoRequest stops random nodes 200 times, beside clients that never retry. No request at another node may fail. At the
// stopping node a request may be refused, but its outcome must be known.
func TestGracefulStopsFailNoRequest(t *testing.T) {
	tier.Search(t)
	for s := range seed.Series(t, 200/stopsOfARun) {
		t.Run(fmt.Sprint(s), func(t *testing.T) { playScript(t, drawStopShape(s), playGracefulStops) })
	}
}

func drawStopShape(seed uint64) shape {
	const ms = time.Millisecond
	rng := rand.New(rand.NewPCG(seed, 0))
	s := distantShape(pick(rng, 3, 3, 4, 5, 6), pick(rng, 1, 4, 8, 16), pick(rng, ms, 10*ms, 30*ms, 100*ms, 100*ms))
	s.seed, s.tls, s.fsync = seed, rng.IntN(2) == 0, pick(rng, ms, 10*ms, 50*ms, 100*ms)
	if s.nodes >= 5 {
		s.replicas = pick(rng, 3, 5)
	}
	return s
}

// request is one kind of request. No two calls have the same n.
type request struct {
	name string
	do   func(ctx context.Context, c *client.Client, n int64) error
}

func requestsBesideStops() []request {
	key := func(prefix string, n int64) string { return fmt.Sprint(prefix, n%200) }
	return []request{
		{"put", func(ctx context.Context, c *client.Client, n int64) error {
			_, err := c.Put(ctx, key("put/", n), nil)
			return err
		}},
		{"put with an idempotency key", func(ctx context.Context, c *client.Client, n int64) error {
			_, err := c.Put(ctx, key("once/", n), nil, client.IdempotencyKey(fmt.Sprint(n)))
			return err
		}},
		{"batch", func(ctx context.Context, c *client.Client, n int64) error {
			var puts []client.KeyValue
			for i := range int64(8) {
				puts = append(puts, client.KeyValue{Key: key("batch/", 8*n+i)})
			}
			_, err := c.PutMany(ctx, puts)
			return err
		}},
		{"transaction", func(ctx context.Context, c *client.Client, n int64) error {
			_, err := c.Transact(ctx, client.NewTxn().Add(key("from/", n), -1).Add(key("to/", n), 1))
			return err
		}},
		{"transaction on a shared key", func(ctx context.Context, c *client.Client, n int64) error {
			// On the slowest disks, three of these in a row take over the default 5 s even while no node is stopping.
			_, err := c.Transact(ctx, client.NewTxn(client.TxnTimeout(20*time.Second)).Add("stock", -1).Put(key("order/", n), nil))
			return err
		}},
		{"lock", func(ctx context.Context, c *client.Client, _ int64) error {
			lock, err := c.Lock(ctx, "shared", client.LockTTL(20*time.Second))
			if err != nil {
				return err
			}
			return lock.Unlock(ctx)
		}},
		{"get", func(ctx context.Context, c *client.Client, n int64) error {
			_, err := c.Exists(ctx, key("put/", n))
			return err
		}},
		{"count", func(ctx context.Context, c *client.Client, _ int64) error {
			_, err := c.Count(ctx, "put/")
			return err
		}},
	}
}

func playGracefulStops(w *world) {
	var sent atomic.Int64
	requests, longest := requestsBesideStops(), time.Duration(0)
	for range stopsOfARun {
		stopping := w.any((*node).running)
		slow := pick(w.rng, stopping, w.any((*node).running))
		slow.disk.fsync.Store(int64(pick(w.rng, w.shape.fsync, 3*w.shape.fsync)))
		var clients []*client.Client
		for _, n := range w.filter(func(n *node) bool { return n != stopping }) {
			// By default a client abandons a read or an unlock after 3 s, in order to retry it. These clients must wait for the node's
			// answer, which can take longer if a leadership moves while each fsync takes 300 ms.
			cfg := client.Config{Nodes: []string{n.http()}, Direct: true, MaxAttempts: 1, ReadTimeout: 5 * time.Second}
			clients = append(clients, w.newClient(w.desk, cfg))
		}
		end := repeatRequests(w, 3*len(requests), func(_ context.Context, i int) {
			ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
			defer cancel()
			r, n := requests[i%len(requests)], sent.Add(1)
			if err := r.do(ctx, clients[i/len(requests)%len(clients)], n); err != nil {
				w.fail("%s beside the stop of %v: %v", r.name, stopping, err)
			}
			time.Sleep(40 * time.Millisecond)
		})
		endOwn := w.putAtStoppingNode(stopping)
		w.pass(between(w.rng, 100*time.Millisecond, time.Second) + 4*w.roundTrip())
		began := w.now()
		w.event("stop %v", stopping)
		w.stopNodes(stopping)
		longest = max(longest, w.now()-began)
		endOwn()
		end()
		for _, c := range clients {
			c.Close()
		}
		if w.failed() {
			return
		}
		w.mendDisks()
		w.start(stopping)
		w.must(w.await(w.allReady))
		w.pass(pick(w.rng, 0, between(w.rng, 0, time.Second), between(w.rng, 0, 6*time.Second)))
	}
	w.t.Logf("%d stops of up to %v, %d requests", stopsOfARun, longest, sent.Load())
}

// putAtStoppingNode sends puts over one connection, until the first is refused.
func (w *world) putAtStoppingNode(n *node) (end func()) {
	c := w.newClient(w.desk, client.Config{Nodes: []string{n.http()}, Direct: true, MaxAttempts: 1})
	refused := !w.shape.tls // without TLS the network in memory is served by net/http, which closes idle connections without a response
	return repeatRequests(w, 1, func(context.Context, int) {
		time.Sleep(20 * time.Millisecond)
		if refused {
			return
		}
		_, err := c.Put(w.t.Context(), "own", nil)
		refused = err != nil
		if errors.Is(err, client.ErrUnknownOutcome) {
			w.fail("a put at the stopping %v: %v", n, err)
		}
	})
}
