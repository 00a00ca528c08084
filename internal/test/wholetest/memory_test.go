//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

// withLeastMemory plays a script on a whole cluster whose nodes have 512 MiB.
func withLeastMemory(t *testing.T, nodes, replicas int, play func(*world)) {
	s := shape{
		seed: 1, nodes: nodes, replicas: replicas, partitions: 8, expect: true, threads: 1, memory: budget.MinBytes,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: time.Millisecond,
		raftLogBytes: 1 << 30, // a smaller log has memtables flushed before they are full
	}
	runScript(t, s, func(w *world) {
		if w.form(); w.makeWhole() {
			play(w)
		}
	})
}

// oneAttemptAt returns a client that asks only one node, and repeats no request.
func (w *world) oneAttemptAt(n *node) *client.Client {
	return w.newClient(w.desk, client.Config{Nodes: []string{n.http()}, Direct: true, MaxAttempts: 1, NoMerge: true, ReadTimeout: time.Minute})
}

// countListed returns how many items a listing has.
func countListed(ctx context.Context, c *client.Client, o client.ListOptions) (n int, err error) {
	for _, err := range c.List(ctx, o) {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// Round trips between the nodes take 60 ms. Empty listings take no memory. The others need more than the pool has, and take turns.
func TestBurstsOfListings(t *testing.T) {
	withLeastMemory(t, 3, 3, func(w *world) {
		const keys = 24
		c, pool := w.oneAttemptAt(w.nodes[0]), w.nodes[0].process.node.Load().Memory().Clients
		for i := range keys {
			_, err := c.Put(w.within(patience), fmt.Sprint("full/", i), bytes.Repeat([]byte("x"), 20<<10+i%2*40<<10))
			w.must(err)
		}
		w.setLinks(w.nodes, w.nodes, memnet.Link{Delay: 29 * time.Millisecond})
		w.pass(5 * time.Second)
		burst := func(clients, want int, o client.ListOptions) (waits uint64) {
			var listings sync.WaitGroup
			ctx, before := w.within(time.Minute), pool.Stats().Waits
			for range clients {
				listings.Go(func() {
					if n, err := countListed(ctx, c, o); err != nil || n != want {
						t.Errorf("%+v: %d items, %v", o, n, err)
					}
				})
			}
			listings.Wait()
			return pool.Stats().Waits - before
		}
		if waits := burst(300, 0, client.ListOptions{Prefix: "user/"}); waits > 0 {
			w.fail("%d empty listings have waited for memory", waits)
		}
		pool.Add(64 << 20)
		defer pool.Add(-64 << 20)
		for _, snapshot := range []bool{false, true} {
			if burst(12, keys, client.ListOptions{Prefix: "full/", Snapshot: snapshot}) == 0 {
				w.fail("no listing of 1 MB has waited for memory")
			}
		}
	})
}

// A node has died a moment ago, so a listing waits for the leaders of its partitions. It keeps nothing of the other partitions meanwhile.
func TestWaitingListingHoldsNoMemory(t *testing.T) {
	withLeastMemory(t, 3, 1, func(w *world) {
		const keys = 24
		at := w.any(func(n *node) bool { return n.process.node.Load().LeadsMeta() })
		c, pool := w.oneAttemptAt(at), at.process.node.Load().Memory().Clients
		for i := range keys {
			_, err := c.Put(w.within(patience), fmt.Sprint("full/", i), bytes.Repeat([]byte("x"), 20<<10))
			w.must(err)
		}
		down := w.any(func(n *node) bool { return n != at })
		w.kill(down, false)
		var listings sync.WaitGroup
		ctx := w.within(time.Minute)
		listings.Go(func() {
			if n, err := countListed(ctx, c, client.ListOptions{Prefix: "full/"}); err != nil || n != keys {
				t.Errorf("%d items, %v", n, err)
			}
		})
		granted := budget.NewContext(ctx, budget.NewPool(64<<20)) // as the later page of a stream, which then finds nothing
		w.must(granted.Claim.Wait(ctx, 1<<20))
		granted.Claim.Reuse(0)
		listings.Go(func() {
			if _, err := at.process.node.Load().List(granted, listing.List{Start: []byte("x"), End: []byte("y"), Limit: 1, MaxBytes: 1}); err != nil {
				t.Error(err)
			}
		})
		w.pass(50 * time.Millisecond)
		first := pool.Used()
		if w.pass(500 * time.Millisecond); first == 0 || pool.Used() > 0 {
			w.fail("the listing had %d bytes after its first attempts, and has %d while it waits", first, pool.Used())
		}
		if held := granted.Claim.Pool.Used(); held > 0 {
			w.fail("a listing that waits keeps %d bytes that it has not used", held)
		}
		w.makeWhole()
		listings.Wait()
	})
}

// The clients of a node with a lossy network read a large value. Large requests of the healthy nodes must go on.
func TestSickNodeDoesNotHoldThePeersPool(t *testing.T) {
	withLeastMemory(t, 4, 3, func(w *world) {
		sick, well := w.nodes[3], w.nodes[:3]
		r, err := well[0].admin.Ring(w.within(patience))
		w.must(err)
		var key, leader string
		for p, place := range r.Partitions {
			if !slices.Contains(place.Replicas, sick.name) {
				key, leader = w.probeKeys()[p], place.Leader
			}
		}
		_, err = well[0].admin.Put(w.within(patience), key, make([]byte, 1<<20))
		w.must(err)
		w.setLinks(well, []*node{sick}, memnet.Link{Loss: 0.3})
		w.pass(30 * time.Second)

		c := w.oneAttemptAt(sick)
		ctx, cancel := context.WithCancel(w.t.Context())
		var readers sync.WaitGroup
		defer readers.Wait()
		defer cancel()
		for range 32 {
			readers.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(time.Second) {
					_, _ = c.Get(ctx, key)
				}
			})
		}
		pool, most := w.any(func(n *node) bool { return n.name == leader }).process.node.Load().Memory().Peers, int64(0)
		healthy := w.oneAttemptAt(w.any(func(n *node) bool { return n != sick && n.name != leader }))
		for range 10 {
			w.pass(time.Second)
			most = max(most, pool.Used())
			if n, err := countListed(w.within(patience), healthy, client.ListOptions{Prefix: key}); err != nil || n == 0 {
				w.fail("a listing at a healthy node: %d items, %v", n, err)
			}
		}
		if most < 1<<20 || most > pool.Size()/3 {
			w.fail("the sick node had %d of %d bytes", most, pool.Size())
		}
	})
}

// Two nodes of three are down. Every kind of request names them about as soon as a get does.
func TestRequestsFailQuicklyInAnOutage(t *testing.T) {
	withLeastMemory(t, 3, 3, func(w *world) {
		c := w.oneAttemptAt(w.nodes[0])
		w.kill(w.nodes[1], false)
		w.kill(w.nodes[2], false)
		w.pass(20 * time.Second)
		list := func(o client.ListOptions) func(context.Context) error {
			return func(ctx context.Context) error { _, err := countListed(ctx, c, o); return err }
		}
		write := func(ctx context.Context) error { _, err := c.Transact(ctx, new(client.Txn).Put("k", nil)); return err }
		_ = write(w.within(time.Minute)) // the first transaction has begun when it learns of the outage, so it takes its timeout
		for name, request := range map[string]func(context.Context) error{
			"get":         func(ctx context.Context) error { _, err := c.Get(ctx, "k"); return err },
			"listing":     list(client.ListOptions{}),
			"tag":         list(client.ListOptions{Prefix: "{tag}"}),
			"snapshot":    list(client.ListOptions{Snapshot: true}),
			"transaction": write,
		} {
			began := w.now()
			err := request(w.within(time.Minute))
			if took := w.now() - began; took > 2*time.Second || !errors.Is(err, api.ErrUnavailable) || !strings.Contains(err.Error(), w.nodes[2].name) {
				w.fail("%s after %v: %v", name, took, err)
			}
		}
	})
}

// Streams stall beside writes, so each keeps a flushed memtable of 16 MiB alive. The pool has room for two.
func TestViewsOfSnapshotStreamsAreCounted(t *testing.T) {
	withLeastMemory(t, 1, 1, func(w *world) {
		c, pool := w.oneAttemptAt(w.nodes[0]), w.nodes[0].process.node.Load().Memory().Views
		var docs []client.KeyValue
		for i := range 2000 {
			docs = append(docs, client.KeyValue{Key: fmt.Sprintf("docs/%04d", i), Value: fmt.Appendf(nil, "%0600d", i)})
		}
		_, err := c.PutMany(w.within(time.Minute), docs)
		w.must(err)
		opened := 0
		for ; opened < 6; opened++ {
			next, stop := iter.Pull2(c.List(w.within(time.Minute), client.ListOptions{Prefix: "docs/", Snapshot: true}))
			defer stop()
			if _, err, _ = next(); err != nil {
				break
			}
			for range 18 {
				_, err := c.Put(w.within(time.Minute), "hot", make([]byte, 1<<20))
				w.must(err)
			}
			w.pass(time.Second)
		}
		if !errors.Is(err, api.ErrOverloaded) || opened < 2 || pool.Used() > 2*pool.Size() {
			w.fail("%d streams keep %d MiB alive, and the next one gets: %v", opened, pool.Used()>>20, err)
		}
	})
}
