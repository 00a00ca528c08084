//go:build unix

package wholetest

import (
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

// playWithClients runs a script on three nodes that have settled.
func playWithClients(t *testing.T, partitions int, play func(*world)) {
	s := shape{
		seed: 1, nodes: 3, replicas: 3, partitions: partitions, expect: true, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: 2 * time.Millisecond,
	}
	runHere(t, s, func(w *world) {
		if w.form(); w.makeWhole() {
			w.pass(3 * time.Second)
			play(w)
		}
	})
}

// All nodes are replaced, that of the watch last.
func TestWatchingClientLearnsNodes(t *testing.T) {
	playWithClients(t, 2, func(w *world) {
		old := slices.Clone(w.nodes)
		c := w.newClient(w.desk, client.Config{Nodes: []string{old[2].http()}})
		watcher, err := c.Watch(w.within(patience), "doc/")
		w.must(err)
		defer watcher.Close()
		ctx, got := w.within(5*time.Minute), make(chan error, 1)
		go func() {
			_, err := watcher.Next(ctx)
			got <- err
		}()
		for _, n := range old {
			w.join()
			w.makeWhole()
			n.removed = true
			w.makeWhole()
			w.pass(40 * time.Second)
		}
		_, err = w.nodes[5].admin.Put(w.within(patience), "doc/1", nil)
		w.must(err)
		if err := <-got; err != nil {
			w.fail("the cluster is whole, and the watch gets nothing: %v", err)
		}
	})
}

// A node without power is silent, as a frozen one is. The clients begin one after the other, so it falls silent at every point between
// two renewals.
func TestServicesAndLocksOutliveASilentNode(t *testing.T) {
	const services, ttl = 30, 10 * time.Second // as in the recipes
	playWithClients(t, 16, func(w *world) {
		addrs := []string{w.nodes[0].http(), w.nodes[1].http(), w.nodes[2].http()}
		var (
			keys  []*client.Ephemeral
			locks []*client.Lock
		)
		for i := range services {
			c := w.newClient(w.net.Host(clientIP(i+1)), client.Config{Nodes: addrs})
			key, err := c.PutEphemeral(w.within(time.Second), fmt.Sprint("svc/", i), nil, ttl)
			w.must(err)
			lock, err := c.Lock(w.within(time.Second), fmt.Sprint("leader/", i), client.LockTTL(ttl))
			w.must(err)
			keys, locks = append(keys, key), append(locks, lock)
			time.Sleep(ttl / 3 / services) // on synctest's clock
		}
		w.kill(w.nodes[2], true)
		w.pass(2 * ttl)
		for i := range services {
			if until, _ := locks[i].ValidUntil(); keys[i].Err() != nil || time.Until(until) <= 0 {
				w.fail("service %d: its lock is valid for %v; its key: %v", i, time.Until(until), keys[i].Err())
			}
		}
		if n, err := w.nodes[0].admin.Count(w.within(patience), "svc/"); n != services {
			w.fail("%d of %d services are registered: %v", n, services, err)
		}
	})
}

// Without heartbeats, the proxy would cut the first waiter after 12 s and the second after 18 s. The release falls between these.
func TestLockWaitersKeepTheirPlaceBehindAProxy(t *testing.T) {
	playWithClients(t, 2, func(w *world) {
		addr, stop := startImpatientProxy(w, w.nodes[0].http(), 12*time.Second)
		defer stop()
		held, err := w.nodes[1].admin.Lock(w.within(patience), "nightly")
		w.must(err)
		order := make(chan string, 2)
		for i, name := range []string{"first", "second"} {
			c, ctx := w.newClient(w.net.Host(clientIP(i+1)), client.Config{Nodes: []string{addr}, Direct: true}), w.within(time.Minute)
			go func() {
				lock, err := c.Lock(ctx, "nightly")
				if err != nil {
					order <- err.Error()
					return
				}
				order <- name
				_ = lock.Unlock(ctx)
			}()
			time.Sleep(6 * time.Second) // on synctest's clock
		}
		time.Sleep(3 * time.Second)
		w.must(held.Unlock(w.within(patience)))
		if got := <-order + ", " + <-order; got != "first, second" {
			w.fail("the lock went to: %s", got)
		}
	})
}

// startImpatientProxy forwards connections to a node, and cuts those on which the node has been silent for so long.
func startImpatientProxy(w *world, node string, silence time.Duration) (addr string, stop func()) {
	addr = clientIP(100).String() + ":80"
	host := w.net.Host(clientIP(100))
	l, err := host.Listen(addr)
	w.must(err)
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			running.Go(func() { forwardUntilSilent(w, host, conn, node, silence) })
		}
	})
	return addr, func() {
		_ = l.Close()
		running.Wait()
	}
}

func forwardUntilSilent(w *world, host *memnet.Host, front net.Conn, node string, silence time.Duration) {
	defer front.Close()
	back, err := host.Dial(w.t.Context(), node)
	if err != nil {
		return
	}
	defer back.Close()
	go func() {
		_, _ = io.Copy(back, front)
		_ = back.Close()
	}()
	for buf := make([]byte, 4096); err == nil; {
		var n int
		_ = back.SetReadDeadline(time.Now().Add(silence))
		n, err = back.Read(buf)
		_, _ = front.Write(buf[:n])
	}
}
