//go:build unix

package wholetest

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Two of five nodes do not reach each other, so a third relays their calls. That one stops, and two other relays remain.
func TestStopOfARelayFailsNoRequest(t *testing.T) {
	tier.Search(t)
	playScript(t, distantShape(5, 32, 30*time.Millisecond), func(w *world) {
		from, byLeader := w.nodes[0], make(map[string][]client.KeyValue)
		for i := range 60 {
			l, err := from.admin.Locate(w.within(patience), fmt.Sprint("k", i))
			w.must(err)
			if !slices.Contains(l.Replicas, from.name) {
				byLeader[l.Leader] = append(byLeader[l.Leader], client.KeyValue{Key: fmt.Sprint("k", i)})
			}
		}
		to := slices.MaxFunc(w.nodes, func(a, b *node) int { return len(byLeader[a.name]) - len(byLeader[b.name]) })
		keys, relays := byLeader[to.name], w.filter(func(n *node) bool { return n != from && n != to })
		w.net.SetLink(from.ip, to.ip, memnet.Link{Cut: true})
		w.net.SetLink(to.ip, from.ip, memnet.Link{Cut: true})
		for i, n := range w.nodes {
			n.disk.fsync.Store(int64(time.Duration(10+5*i) * time.Millisecond))
		}
		w.pass(20 * time.Second)
		batch := request{"batch", func(ctx context.Context, c *client.Client, _ int64) error { return errorOf(c.PutMany(ctx, keys)) }}
		put := request{"put", func(ctx context.Context, c *client.Client, n int64) error {
			return errorOf(c.Put(ctx, keys[int(n)%len(keys)].Key, nil))
		}}
		end := repeatRequests(w, 1, func(ctx context.Context, _ int) { // so the writes of a batch end at different times
			_, _ = to.admin.Transact(ctx, client.NewTxn().Put(keys[0].Key, nil).Put("x", nil).Put("y", nil).Put("z", nil))
		})
		for _, relay := range slices.Repeat(relays, 3) {
			w.stopBeside([]request{batch, batch, batch, put}, from, relay)
		}
		end()
		w.net.Heal()
		w.mendDisks()
	})
}

// A leadership may go to the other node that stops, at any step of that node's stop.
func TestStopOfTwoOfFiveReplicasFailsNoRequest(t *testing.T) {
	tier.Search(t)
	s := distantShape(5, 8, 100*time.Millisecond)
	s.replicas, s.fsync = 5, 50*time.Millisecond
	playScript(t, s, func(w *world) {
		for i := range 8 {
			w.stopBeside(requestsBesideStops(), w.nodes[4], w.nodes[i%4], w.nodes[(i+1)%4])
		}
		for i := range 8 {
			headStart := time.Duration(i+1) * 90 * time.Millisecond
			w.stopApartBeside(requestsBesideStops(), w.nodes[4], headStart, w.nodes[i%4], w.nodes[(i+1)%4])
		}
	})
}

// The operator stops a leader because its disk stalls.
func TestStopOfALeaderWithAStalledDiskFailsNoWrite(t *testing.T) {
	tier.Long(t)
	playScript(t, distantShape(3, 8, time.Millisecond), func(w *world) {
		stopping, via := w.nodes[0], w.nodes[1]
		key := w.keyWhere(func(leader string, _ []string) bool { return leader == stopping.name })
		c := w.newClient(w.desk, client.Config{Nodes: []string{via.http()}, Direct: true, MaxAttempts: 1})
		stopping.disk.fsync.Store(int64(8 * time.Second))
		time.AfterFunc(6*time.Second, func() { stopping.disk.fsync.Store(int64(time.Millisecond)) })
		time.AfterFunc(20*time.Millisecond, stopping.process.stop)
		w.must(errorOf(c.Put(w.within(20*time.Second), key, nil)))
		w.stopNodes(stopping)
	})
}

// An idle node does not wait out the limits of a stop, even if no other node can take its leaderships.
func TestIdleNodesStopAtOnce(t *testing.T) {
	tier.Search(t)
	for name, c := range map[string]struct {
		nodes, replicas, partitions int
		together                    bool
	}{
		"all of 3":                   {3, 3, 64, true},
		"all of 5":                   {5, 5, 16, true},
		"all, with 2 replicas":       {3, 2, 16, true},
		"all, with 1 replica":        {3, 1, 16, true},
		"all, with 1,024 partitions": {3, 3, 1024, true},
		"3 in turn":                  {3, 3, 64, false},
		"5 in turn":                  {5, 5, 16, false},
		"3 in turn, with 2 replicas": {3, 2, 16, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := distantShape(c.nodes, c.partitions, 10*time.Millisecond)
			s.replicas = c.replicas
			playScript(t, s, func(w *world) {
				timed := func(nodes ...*node) {
					began := w.now()
					w.stopNodes(nodes...)
					if took := w.now() - began; took > 3*time.Second {
						t.Errorf("the idle %v took %v to stop", nodes, took)
					}
				}
				if c.together {
					timed(w.nodes...)
					return
				}
				for _, n := range w.nodes {
					timed(n)
					w.pass(5 * time.Second)
				}
			})
		})
	}
}

// A client is in the middle of an upload, and three of five machines have lost their power. The manual promises an exit within 20 s.
func TestStopFitsInto20Seconds(t *testing.T) {
	tier.Long(t)
	s := distantShape(5, 4, 100*time.Millisecond)
	s.replicas, s.tls = 5, true
	playScript(t, s, func(w *world) {
		for _, n := range w.nodes[2:] {
			w.kill(n, true)
		}
		w.pass(time.Minute)
		n := w.nodes[0]
		for range 4 {
			plain, err := w.desk.Dial(w.t.Context(), n.http())
			w.must(err)
			conn := tls.Client(plain, secret.ClientTLS([]secret.Secret{w.secret}))
			const upload = "POST /v1/restore HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: 100000\r\n\r\nx"
			w.must(errorOf(fmt.Fprintf(conn, upload, w.secret.Operator())))
			w.pass(time.Second)
			began := w.now()
			w.stopNodes(n)
			_ = plain.Close()
			if took := w.now() - began; took > 20*time.Second {
				t.Errorf("the stop took %v", took)
			}
			w.start(n)
			w.pass(between(w.rng, 20*time.Second, 30*time.Second))
		}
	})
}
