//go:build unix

package wholetest

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const trafficValueBytes = 4096

// bytesAcrossZones returns how many bytes the streams have carried between zones so far. The clients are in zone a.
func (w *world) bytesAcrossZones(clients netip.Addr) (across int) {
	zones := map[netip.Addr]string{clients: "a"}
	for _, n := range w.nodes {
		zones[n.ip] = n.zone
	}
	for from := range zones {
		for to := range zones {
			if zones[from] != zones[to] {
				across += w.net.Carried(from, to)
			}
		}
	}
	return across
}

// crossingOf returns the bytes that one request sends across zones, without those that idle nodes send meanwhile. Each partition gets 50
// requests in a row.
func (w *world) crossingOf(clients netip.Addr, request func(key string) error) int {
	const each = 50
	before, began := w.bytesAcrossZones(clients), w.now()
	for _, key := range w.probeKeys() {
		for range each {
			w.must(request(key))
		}
	}
	busy, took := w.bytesAcrossZones(clients), w.now()-began
	const idleFor = 4 * time.Second
	w.pass(idleFor)
	idle := float64(w.bytesAcrossZones(clients)-busy) * took.Seconds() / idleFor.Seconds()
	return max(busy-before-int(idle), 0) / (each * w.shape.partitions)
}

// With -v it prints the figures of docs/benchmarks.md.
func TestTrafficBetweenZones(t *testing.T) {
	tier.Long(t)
	zoneScript(t, "abcabcabc", 3, true, func(w *world, _ *votes) {
		ip := clientIP(200)
		host := w.net.Host(ip)
		measure := func(name string, c *client.Client) (put, stale int) {
			get := func(options ...client.GetOption) int {
				return w.crossingOf(ip, func(key string) error {
					_, err := c.Get(w.within(patience), key, options...)
					return err
				})
			}
			put = w.crossingOf(ip, func(key string) error {
				_, err := c.Put(w.within(patience), key, make([]byte, trafficValueBytes))
				return err
			})
			linearizable := get()
			stale = get(client.Stale())
			t.Logf("%s: bytes across zones for a put %d, a get %d, a stale get %d", name, put, linearizable, stale)
			return put, stale
		}
		measure("client that knows all nodes", w.newClient(host, client.Config{Nodes: []string{w.nodes[0].http()}}))
		put, stale := measure("client of one node in its zone", w.newClient(host, client.Config{Nodes: []string{w.nodes[0].http()}, Direct: true}))
		if put < 2*trafficValueBytes || stale > trafficValueBytes/100 {
			w.fail("want two values for a put, and next to nothing for a stale get")
		}
	})
}

// The replica in the reader's zone fails. Once the cluster has noticed, stale gets must return the leader's value without waiting for it.
func TestStaleGetAvoidsAFailingReplicaInItsZone(t *testing.T) {
	tier.Long(t)
	for name, fault := range map[string]func(w *world, reader, near *node){
		"killed":      func(w *world, _, near *node) { w.kill(near, false) },
		"powered off": func(w *world, _, near *node) { w.kill(near, true) },
		"sick":        func(_ *world, _, near *node) { near.disk.fsync.Store(int64(400 * time.Millisecond)) },
		"slow": func(w *world, reader, near *node) {
			w.setLinks([]*node{near}, []*node{reader}, memnet.Link{Delay: 200 * time.Millisecond})
		},
		"behind": func(w *world, _, near *node) {
			w.setLinks(w.filter(func(n *node) bool { return n.zone != near.zone }), []*node{near}, memnet.Link{Cut: true})
		},
	} {
		t.Run(name, func(t *testing.T) {
			zoneScript(t, "aabc", 3, true, func(w *world, _ *votes) {
				reader, near := w.nodes[0], w.nodes[1]
				key := w.keyReadAt(reader, near)
				put := func(value string) {
					_, err := reader.admin.Put(w.within(patience), key, []byte(value))
					w.must(err)
				}
				put("old")
				w.pass(time.Second)
				fault(w, reader, near)
				for range 50 { // only fsyncs reveal a slow disk
					w.pass(200 * time.Millisecond)
					put("old")
				}
				put("new")
				began := w.now()
				const gets = 20
				for range gets {
					item, err := reader.admin.Get(w.within(patience), key, client.Stale())
					w.must(err)
					if string(item.Value) != "new" {
						w.fail("got %q", item.Value)
					}
				}
				if took := w.now() - began; took > 200*time.Millisecond {
					w.fail("%d gets took %v", gets, took)
				}
			})
		})
	}
}

// keyReadAt returns a key of which near has a replica that does not lead, and reader has none.
func (w *world) keyReadAt(reader, near *node) string {
	for i := 0; ; i++ {
		key := fmt.Sprint("key", i)
		place, err := reader.process.node.Load().Members().Locate([]byte(key))
		w.must(err)
		if slices.Contains(place.Replicas, near.name) && place.Leader != near.name {
			return key
		}
	}
}

// A client that reads many partitions rarely reads one twice in a second. Even its first get must not wait for another zone.
func TestStaleGetWaitsForNoOtherZone(t *testing.T) {
	const oneWay = 50 * time.Millisecond
	zoneScript(t, "aabc", 3, true, func(w *world, _ *votes) {
		reader, near := w.nodes[0], w.nodes[1]
		key := w.keyReadAt(reader, near)
		_, err := reader.admin.Put(w.within(patience), key, make([]byte, 1<<20))
		w.must(err)
		w.setLinks(w.nodes[2:], w.nodes[:2], memnet.Link{Delay: oneWay})
		w.pass(2 * time.Second)
		began := w.now()
		_, err = reader.admin.Get(w.within(patience), key, client.Stale())
		w.must(err)
		if took := w.now() - began; took >= oneWay {
			w.fail("the get took %v", took)
		}
	})
}
