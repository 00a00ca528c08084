//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/seed"
)

// expireInRanges lets keys of one tag expire in a whole cluster, beside the workload and beside readers whose locks on the tag overlap. The
// keys must expire soon and not early. Then a queue in the tag must give exactly its other keys, in order.
func (w *world) expireInRanges() bool {
	if w.ruined || w.flipped != nil || !w.makeWhole() {
		return false
	}
	const ttl, late = time.Second, 10 * time.Second // late allows for a change of leaders
	c, tag := w.any((*node).running).admin, client.Range{Prefix: fmt.Sprintf("jobs/{%d}/", w.now().Milliseconds())}
	fill, lasting := client.NewTxn(), []string(nil)
	for i := range pick(w.rng, 10, 100, 400) {
		if key := fmt.Sprintf("%s%03d", tag.Prefix, i); i > 0 && w.rng.IntN(100) == 0 {
			lasting = append(lasting, key)
			fill.Put(key, nil)
		} else {
			fill.Put(key, nil, client.TTL(ttl))
		}
	}
	began := time.Now()
	if _, err := c.Transact(w.within(patience), fill); err != nil {
		return false
	}
	due := time.Now().Add(ttl)
	w.event("keys of %s expire, except for %d", tag.Prefix, len(lasting))
	stop := w.readRange(c, tag, pick(w.rng, 0, 4, 8), 2*w.shape.latency+w.shape.fsync)
	for ; !w.failed(); w.pass(200 * time.Millisecond) {
		n, err := c.Count(w.within(patience), tag.Prefix)
		if err == nil && n <= len(lasting) {
			break
		}
		if err == nil && time.Since(due) > late || time.Since(due) > bound {
			w.fail("%d keys of %s are there %v after their TTL: %v", n-len(lasting), tag.Prefix, time.Since(due), err)
		}
	}
	if stop(); time.Since(began) < ttl {
		w.fail("the keys of %s have expired after %v", tag.Prefix, time.Since(began))
	}
	w.popAll(c, tag, append(lasting, ""))
	return true
}

// readRange has clients lock the first key of a range, or all up to it, with a key that is mostly in another partition.
func (w *world) readRange(c *client.Client, r client.Range, clients int, pause time.Duration) (stop func()) {
	rng := seed.Rand(w.t)
	return repeatRequests(w, clients, func(ctx context.Context, _ int) {
		_, _ = c.Transact(ctx, client.NewTxn().ListKeys(r, 1).Get("config"))
		time.Sleep(seed.N(rng, pause))
	})
}

// popAll takes the first key of a range again and again, and compares it with want. "" stands for none.
func (w *world) popAll(c *client.Client, r client.Range, want []string) {
	for i, key := range want {
		var got *client.TxnResult
		pop := client.NewTxn().IdempotencyKey(fmt.Sprint(r.Prefix, i)).IfCount(r, len(want)-1-i, len(want)-1-i).List(r, 1).DeleteFirst(r, 1)
		err := w.await(func() (err error) { got, err = c.Transact(w.within(patience), pop); return err })
		if w.failed() || err == nil && got.Lost {
			continue
		}
		if err != nil || key != "" && !slices.ContainsFunc(got.Results[0].Items, func(it client.Item) bool { return it.Key == key }) {
			w.fail("pop %d of %s gives %+v, want %q: %v", i, r.Prefix, got, key, err)
		}
	}
}

// scriptWithPartitions runs play on a whole cluster of three nodes and 16 partitions. The client does not repeat requests.
func scriptWithPartitions(t *testing.T, replicas int, play func(w *world, c *client.Client)) {
	s := shape{
		nodes: 3, replicas: replicas, partitions: 16, expect: true, threads: 1,
		deadAfter: 5 * time.Minute, scrubInterval: 24 * time.Hour, latency: 500 * time.Microsecond, fsync: time.Millisecond,
	}
	runScript(t, s, func(w *world) {
		if w.form(); !w.makeWhole() {
			return
		}
		w.pass(20 * time.Second) // the leaders spread
		var addrs []string
		for _, n := range w.nodes {
			addrs = append(addrs, n.http())
		}
		play(w, w.newClient(w.desk, client.Config{Nodes: addrs, MaxAttempts: 1, ReadTimeout: 15 * time.Second}))
	})
}

// repeatRequests calls do on so many goroutines, again and again, until stop is called.
func repeatRequests(w *world, clients int, do func(ctx context.Context, client int)) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			for ctx.Err() == nil {
				do(ctx, i)
				time.Sleep(100 * time.Microsecond)
			}
		})
	}
	return func() { cancel(); all.Wait() }
}

// In a healthy cluster a key expires at most 1 s late. Nobody writes here: the clients list a range and get a key of another partition.
func TestKeyExpiresBesideReadersOfItsRange(t *testing.T) {
	scriptWithPartitions(t, 3, func(w *world, c *client.Client) {
		const ttl = 200 * time.Millisecond
		shop := client.Range{Prefix: "{shop}/"}
		r, err := c.Transact(w.within(time.Minute), client.NewTxn().Put("{shop}/instance-1", nil, client.TTL(ttl)).Get("config"))
		if w.must(err); len(r.Partitions) != 2 {
			t.Fatal("the keys must be in two partitions")
		}
		defer w.readRange(c, shop, 12, time.Millisecond)()
		w.pass(ttl + time.Second)
		if _, err := c.Get(w.within(time.Minute), "{shop}/instance-1"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("a second after its TTL the key is still there: %v", err)
		}
	})
}

// A transaction in doubt holds the last key of a tag. A client that only reads the first key of the tag must not delay the writes of all
// other keys by seconds.
func TestWaitingReaderDoesNotBlockWritesOfFreeKeys(t *testing.T) {
	scriptWithPartitions(t, 1, func(w *world, c *client.Client) {
		nodeOf := func(key string) *node {
			l, err := c.Locate(w.within(time.Minute), key)
			w.must(err)
			return w.any(func(n *node) bool { return n.name == l.Leader })
		}
		home, other := nodeOf("{jobs}/"), ""
		for i := 0; other == "" || nodeOf(other) == home; i++ {
			other = fmt.Sprint("order/", i)
		}
		at := w.newClient(w.desk, client.Config{Nodes: []string{home.http()}, Direct: true, MaxAttempts: 1, ReadTimeout: 15 * time.Second})
		put := func(key string) (time.Duration, error) {
			began := time.Now()
			_, err := at.Put(w.within(time.Minute), key, nil)
			return time.Since(began), err
		}
		_, err := put("{jobs}/1")
		w.must(err)
		victim := nodeOf(other)
		victim.disk.fsync.Store(int64(time.Second))
		done := make(chan error, 1)
		ctx := w.within(time.Minute)
		go func() { _, err := at.Transact(ctx, client.NewTxn().Put("{jobs}/9", nil).Put(other, nil)); done <- err }()
		time.Sleep(100 * time.Millisecond)
		w.kill(victim, true)
		w.event("the transaction: %v", <-done)
		took, err := put("{jobs}/5")
		w.event("without a reader, a put of a free key takes %v: %v", took, err)

		defer repeatRequests(w, 2, func(ctx context.Context, i int) {
			time.Sleep(time.Duration(i) * 300 * time.Millisecond)
			_, _ = at.Transact(ctx, client.NewTxn().List(client.Range{Prefix: "{jobs}/"}, 1))
		})()
		w.pass(time.Second)
		for range 3 {
			if took, err := put("{jobs}/5"); err != nil || took > time.Second {
				t.Errorf("beside a reader, a put of a free key takes %v: %v", took, err)
			}
		}
	})
}

// Beside requests a purge takes minutes, and each listing steps over the expired keys meanwhile. So the first one hurries it.
func TestListingHurriesThePurge(t *testing.T) {
	script(t, func(w *world) {
		c := w.nodes[0].admin
		for batch := range 3 {
			fill := client.NewTxn()
			for i := range 1000 {
				fill.Put(fmt.Sprint("s/", batch, "/", i), nil, client.TTL(time.Second))
			}
			_, err := c.Transact(w.within(patience), fill)
			w.must(err)
		}
		defer repeatRequests(w, 1, func(ctx context.Context, _ int) {
			_, _ = c.Transact(ctx, client.NewTxn().Put("a", nil).Put("b", nil).Put("c", nil).Put("d", nil))
			time.Sleep(200 * time.Millisecond)
		})()
		unpurged := func() (n uint64) {
			for _, g := range w.nodes[0].process.node.Load().Stats(w.within(patience)).Groups {
				n += g.Expired
			}
			return n
		}
		w.pass(2 * time.Second)
		before := unpurged()
		n, err := countListed(w.within(patience), c, client.ListOptions{Prefix: "s/", KeysOnly: true})
		w.pass(time.Second)
		if after := unpurged(); n != 0 || err != nil || before < 2000 || after > 0 {
			t.Errorf("%d expired keys are stored before a listing, and %d after it; it found %d: %v", before, after, n, err)
		}
	})
}
