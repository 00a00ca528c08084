package systemtest

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/internal/sizetest"
)

var (
	sizesMB   = flag.String("sizes-mb", "", "ascending sizes at which TestNodeAtSize measures, such as 2000,20000; empty: it does not run")
	cgroupMiB = flag.Int64("cgroup-mib", 2048, "memory of the node in TestNodeAtSize, with the page cache; 0: no limit")
)

const sizeValueBytes = 4000

// sizedNode is the only node of a cluster, in a cgroup.
type sizedNode struct {
	*fleet
	*process
	c    *client.Client
	keys int
}

// TestNodeAtSize fills one node. At each size it starts the node again with an empty page cache, and prints what the start, a cold get and a
// commit cost, and the heap.
func TestNodeAtSize(t *testing.T) {
	if *sizesMB == "" {
		t.Skip("needs -sizes-mb")
	}
	cgroup, f := sizetest.NewCgroup(t, *cgroupMiB<<20), newFleet(t, 1)
	n := &sizedNode{fleet: f, process: f.nodes[0]}
	f.use(cgroup.Confine(t, binary), 0)
	f.start(0)
	f.ready(0)
	n.c = n.clientOf(0)
	for size := range strings.SplitSeq(*sizesMB, ",") {
		mb, err := strconv.Atoi(size)
		if err != nil {
			t.Fatalf("-sizes-mb: %v", err)
		}
		t.Logf("%d MB of values", mb)
		n.load(mb * (1e6 / sizeValueBytes))
		n.restart()
		n.coldGets()
		n.commits()
	}
}

func sizeKey(i int) string { return fmt.Sprintf("order/%010d", i) }

func (n *sizedNode) usage() sizetest.Usage { return sizetest.UsageOf(n.cmd.Process.Pid) }

// load adds keys in ascending order, which takes the fewest merges.
func (n *sizedNode) load(keys int) {
	before, start, gb := n.usage(), time.Now(), float64(keys-n.keys)*sizeValueBytes/1e9
	_, err := n.c.Import(n.t.Context(), func(yield func(client.Item, error) bool) {
		for ; n.keys < keys && yield(client.Item{Key: sizeKey(n.keys), Value: sizetest.Value(n.keys, sizeValueBytes)}, nil); n.keys++ {
		}
	}, client.ImportOptions{})
	if err != nil {
		n.t.Fatal(err)
	}
	took := time.Since(start)
	sizetest.AwaitQuiet(n.cmd.Process.Pid, 5*time.Second)
	after := n.usage()
	n.t.Logf("  load: %.0f s; %.1f s of CPU for each GB, %.1f bytes written for each byte", took.Seconds(), (after.CPU-before.CPU).Seconds()/gb,
		float64(after.Written-before.Written)/1e9/gb)
	n.memory()
}

func (n *sizedNode) restart() {
	if err := n.stop(); err != nil {
		n.t.Fatal(err)
	}
	tables := sizetest.Evict(n.t, datadir.Engine(n.dir))
	logs := sizetest.Evict(n.t, n.dir) - tables
	files, _ := filepath.Glob(filepath.Join(datadir.Engine(n.dir), "*.sst"))
	_, _ = os.ReadFile(binary) // so that the program does not count as read
	start := time.Now()
	n.start(0)
	n.ready(0)
	n.t.Logf("  start: %.1f s, %.1f MB read; the disk has %.0f MB in %d tables, and %.1f MB of logs", time.Since(start).Seconds(),
		float64(n.usage().Read)/1e6, float64(tables)/1e6, len(files), float64(logs)/1e6)
}

// coldGets has the node read the indexes of its tables. Then it measures gets, and empties the page cache before each hundred.
func (n *sizedNode) coldGets() {
	const rounds, perRound = 10, 100
	get := func(count int) (read int64, took time.Duration) {
		before, start := n.usage(), time.Now()
		for range count {
			i := rand.N(n.keys)
			if item, err := n.c.Get(n.t.Context(), sizeKey(i)); err != nil || !bytes.Equal(item.Value, sizetest.Value(i, sizeValueBytes)) {
				n.t.Fatalf("key %d has %.40q: %v", i, item.Value, err)
			}
		}
		return n.usage().Read - before.Read, time.Since(start)
	}
	first, _ := get(perRound)
	get(n.keys / 200)
	var read int64
	var took time.Duration
	for range rounds {
		sizetest.Evict(n.t, datadir.Engine(n.dir))
		r, d := get(perRound)
		read, took = read+r, took+d
	}
	n.t.Logf("  cold get: %.1f KiB read, %v; the first ones %.1f KiB", float64(read)/1024/rounds/perRound, took/rounds/perRound,
		float64(first)/1024/perRound)
}

// commits measures all that the node does in a second with a few puts, in which its engine commits once.
func (n *sizedNode) commits() {
	const seconds, perSecond = 30, 4
	before, start := n.usage(), time.Now()
	for range seconds * perSecond {
		i := rand.N(n.keys)
		if _, err := n.c.Put(n.t.Context(), sizeKey(i), sizetest.Value(i, sizeValueBytes)); err != nil {
			n.t.Fatal(err)
		}
		n.pause(time.Second / perSecond)
	}
	after, took := n.usage(), time.Since(start)
	n.t.Logf("  a second with %d puts and a commit: %.1f ms of CPU", perSecond, (after.CPU-before.CPU).Seconds()*1e3/took.Seconds())
	n.memory()
}

func (n *sizedNode) memory() {
	var heap float64
	_, text, _ := strings.Cut(n.metrics(), "\ngo_memstats_heap_inuse_bytes ")
	if _, err := fmt.Sscan(text, &heap); err != nil {
		n.t.Fatalf("the metric of the heap: %v", err)
	}
	n.t.Logf("    heap after that: %.0f MB; all memory but the page cache: %.0f MB", heap/1e6, float64(n.usage().Memory)/1e6)
}
