//go:build unix

package wholetest

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// quick gives a shape quick disks and links. s has the numbers of nodes, replicas and partitions.
func quick(s shape) shape {
	s.expect, s.threads, s.deadAfter, s.scrubInterval, s.latency, s.fsync = true, 1, time.Hour, 24*time.Hour, time.Millisecond, time.Millisecond
	return s
}

// scriptOn is script for another shape of cluster.
func scriptOn(t *testing.T, s shape, faults func(*world)) {
	runScript(t, quick(s), func(w *world) {
		if w.form(); w.makeWhole() {
			faults(w)
			w.makeWhole()
		}
	})
}

// stopNodes stops nodes as SIGTERM does.
func (w *world) stopNodes(nodes ...*node) {
	for _, n := range nodes {
		n.process.stop()
	}
	for _, n := range nodes {
		<-n.process.ended
		w.must(n.process.err)
		n.process = nil
	}
}

// healthText returns all that health says at a node.
func (w *world) healthText(at *node) string {
	h, err := at.admin.Health(w.within(patience))
	w.must(err)
	return fmt.Sprintf("%+v", h)
}

// wantReadyAtNewestLevel expects that nodes become ready within a time, and none below the newest feature level.
func (w *world) wantReadyAtNewestLevel(nodes []*node, within time.Duration) {
	nodes = slices.Clone(nodes)
	for end := time.Now().Add(within); len(nodes) > 0 && !w.failed(); w.pass(50 * time.Millisecond) {
		nodes = slices.DeleteFunc(nodes, func(n *node) bool {
			if w.checkReady(n) != nil {
				return false
			}
			c, err := n.admin.Cluster(w.within(patience))
			w.must(err)
			if level := n.process.node.Load().Level(); level != feature.Newest || c.Upgrade.Level != uint32(level) || c.Upgrade.Next != 0 {
				w.fail("%v is ready at level %d, and reports %+v", n, level, c.Upgrade)
			}
			return true
		})
		if len(nodes) > 0 && time.Now().After(end) {
			w.fail("%v are not ready after %v", nodes, within)
		}
	}
}

// Three nodes form the cluster while 17 others ask to join. One of those dies right after its admission.
func TestNewClusterBeginsAtTheNewestLevelWhileManyJoin(t *testing.T) {
	tier.Long(t)
	runScript(t, quick(shape{nodes: 3, replicas: 3, partitions: 4}), func(w *world) {
		w.form()
		founders := w.gossipAddrs()
		for range 17 {
			n := w.addNode()
			n.join = founders
			w.start(n)
		}
		last := w.nodes[19]
		for end := time.Now().Add(bound); !last.process.isMember() && time.Now().Before(end); {
			w.pass(5 * time.Millisecond)
		}
		w.kill(last, true)
		w.wantReadyAtNewestLevel(w.nodes[:19], bound)
	})
}

// A founder can be ready before gossip has told it the numbers of the others.
func TestReadyFounderTakesNoOtherForDown(t *testing.T) {
	runScript(t, quick(shape{nodes: 5, replicas: 3, partitions: 2}), func(w *world) {
		w.form()
		var ready *node
		for end := time.Now().Add(bound); ready == nil && time.Now().Before(end); w.pass(time.Millisecond) {
			ready = w.any(func(n *node) bool { return w.checkReady(n) == nil })
		}
		if text := w.healthText(ready); strings.Contains(text, "node_down") {
			w.fail("health says: %s", text)
		}
	})
}

// A founder dies before it has recorded its build.
func TestNewClusterDoesNotWaitForADeadFounder(t *testing.T) {
	runScript(t, quick(shape{nodes: 3, replicas: 3, partitions: 2}), func(w *world) {
		w.form()
		var first *node
		for end := time.Now().Add(bound); first == nil && time.Now().Before(end); w.pass(time.Millisecond) {
			first = w.any(func(n *node) bool { return n.process.isMember() })
		}
		w.kill(first, true)
		w.wantReadyAtNewestLevel(w.filter((*node).running), bound)
		w.stopNodes(w.filter((*node).running)...)
		if w.makeWhole() {
			w.wantReadyAtNewestLevel(w.nodes, time.Second)
		}
	})
}

// The third node has the only healthy replica, and starts without its volume. If it were admitted, its disk could never return.
func TestNodeWithTheOnlyHealthyReplicaIsNotReplaced(t *testing.T) {
	script(t, func(w *world) {
		at, n3, value := w.nodes[0], w.nodes[2], bytes.Repeat([]byte("only copy "), 1000)
		_, err := at.admin.Put(w.within(patience), "k", value)
		w.must(err)
		w.pass(3 * time.Second)
		w.stopNodes(w.nodes...)
		for _, n := range w.nodes[:2] {
			w.overwriteInTables(n, value[:20])
			w.start(n)
		}
		volume := n3.disk
		w.giveEmptyDisk(n3)
		w.start(n3)
		if w.pass(time.Minute); n3.process.isMember() {
			w.fail("the empty directory was admitted")
			return
		}
		if text := w.healthText(at); !strings.Contains(text, "Don't remove it") || strings.Contains(text, "remove n3") || strings.Contains(text, "no data is lost") {
			w.fail("health says: %s", text)
		}
		w.stopNodes(n3)
		n3.disk = volume
		if !w.makeWhole() {
			return
		}
		if it, err := at.admin.Get(w.within(patience), "k"); err != nil || !bytes.Equal(it.Value, value) {
			w.fail("with the volume back: %v", err)
		}
	})
}

// overwriteInTables damages the first occurrence of text in each table of a node that is down.
func (w *world) overwriteInTables(n *node, text []byte) {
	tables, err := filepath.Glob(filepath.Join(datadir.Engine(n.disk.dir), "*.sst"))
	w.must(err)
	for _, path := range tables {
		b, err := os.ReadFile(path)
		w.must(err)
		w.must(os.WriteFile(path, bytes.Replace(b, text, make([]byte, len(text)), 1), 0o600))
	}
}

// The new node's disk holds the partition and the reserve, but not the partition twice. The node refuses the copy and says so.
func TestCopyWaitsForRoomToInstallIt(t *testing.T) {
	const mib = 4
	scriptOn(t, shape{nodes: 1, replicas: 3, partitions: 1}, func(w *world) {
		at := w.nodes[0]
		for i := range mib {
			_, err := at.admin.Put(w.within(patience), fmt.Sprint(i), make([]byte, 1<<20))
			w.must(err)
		}
		n := w.addNode()
		n.join = []string{at.gossip()}
		n.disk.free.Store(minFreeBytes + mib<<20*5/4)
		w.start(n)
		w.pass(20 * time.Second)
		moves, err := at.admin.Moves(w.within(patience))
		if err != nil || len(moves) != 1 || moves[0].WaitsFor != "disk space on n2" {
			w.fail("moves: %+v, %v", moves, err)
		}
		if text := w.healthText(at); !strings.Contains(text, "The disk of n2 lacks") {
			w.fail("health says: %s", text)
		}
	})
}

// Copies are damaged after they were verified, while the worker waits for a slow fsync. The node fetches them again.
func TestCopiesThatAreDamagedBeforeTheirInstallation(t *testing.T) {
	tier.Long(t)
	rot.Each(t, testCopiesThatAreDamagedBeforeTheirInstallation)
}

func testCopiesThatAreDamagedBeforeTheirInstallation(t *testing.T, kind rot.Kind) {
	scriptOn(t, shape{nodes: 3, replicas: 3, partitions: 8}, func(w *world) {
		rng := seed.Rand(w.t)
		for i := range 32 { // so that a copy's header is not in its last sector
			_, err := w.nodes[0].admin.Put(w.within(patience), fmt.Sprint("large/", i), rot.Noise(rng, rot.SectorBytes))
			w.must(err)
		}
		n := w.addNode()
		n.join = []string{w.nodes[0].gossip()}
		n.disk.fsync.Store(int64(300 * time.Millisecond))
		w.start(n)
		damaged := make(map[string]bool)
		for end := time.Now().Add(15 * time.Second); time.Now().Before(end); w.pass(20 * time.Millisecond) {
			synctest.Wait()
			files, err := filepath.Glob(filepath.Join(datadir.Snapshots(n.disk.dir), "*"))
			w.must(err)
			for _, path := range files {
				if b, _ := os.ReadFile(path); len(b) > 0 && !damaged[path] {
					damaged[path] = true
					w.must(kind.File(path, len(b)-1))
				}
			}
		}
		if !w.makeWhole() {
			return
		}
		if n.process.node.Load().Stats(w.within(patience)).Scrub.Restored == 0 {
			w.fail("no installation has met any of %d damaged files", len(damaged))
		}
	})
}

// Partitions with replicas on both sick nodes are slow for all clients.
func TestHealthNamesPartitionsOnTwoSickNodes(t *testing.T) {
	leaderScript(t, 5, 16, func(w *world) {
		well := w.nodes[2:]
		load := w.startEvenTraffic(well)
		defer load.stop()
		slowDown(w, w.nodes[0], nil)
		slowDown(w, w.nodes[1], nil)
		w.pass(40 * time.Second)
		slow := 0
		for _, key := range w.probeKeys() {
			began := w.now()
			if _, _ = well[0].admin.Put(w.within(patience), key, nil); w.now()-began > 300*time.Millisecond {
				slow++
			}
		}
		text := w.healthText(well[0])
		if !strings.Contains(text, fmt.Sprintf("All clients wait for it in %d of 16 partitions", slow)) || strings.Contains(text, "only its own clients") {
			w.fail("%d partitions are slow, but health says: %s", slow, text)
		}
	})
}
