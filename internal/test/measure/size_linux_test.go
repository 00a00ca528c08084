package measure

import (
	"bytes"
	"cmp"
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
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

var (
	sizesMB   = flag.String("sizes-mb", "", "ascending sizes at which TestNodeAtSize measures, such as 600,6000; empty: it does not run")
	cgroupMiB = flag.Int64("cgroup-mib", 2048, "memory of the node in TestNodeAtSize, with the page cache; 0: no limit")
)

const (
	sizeValueBytes = 4000
	sizeLogBytes   = 256 << 20 // the default of --raft-log-bytes
)

// sizedNode is the only node of a cluster, in a cgroup.
type sizedNode struct {
	*fleet.Fleet
	*fleet.Node
	c    *client.Client
	keys int
}

// TestNodeAtSize fills one node through its API. At each size it stops the node at once, and starts it with an empty page cache. It prints
// what the load, the start, a cold get and a commit cost, and the heap. The raft log must keep its limit, and no start may read more than
// twice as much as the first. For that the first size must fill the logs: 600 MB do.
func TestNodeAtSize(t *testing.T) {
	if *sizesMB == "" {
		t.Skip("needs -sizes-mb")
	}
	cgroup, f := sizetest.NewCgroup(t, *cgroupMiB<<20), fleet.New(t, 1)
	n := &sizedNode{Fleet: f, Node: f.Nodes[0]}
	f.Use(cgroup.Confine(t, fleet.Binary(t)), 0)
	f.Start(0)
	f.Ready(0)
	n.c = n.ClientOf(0)
	var first int64
	for size := range strings.SplitSeq(*sizesMB, ",") {
		mb, err := strconv.Atoi(size)
		if err != nil {
			t.Fatalf("-sizes-mb: %v", err)
		}
		t.Logf("%d MB of values", mb)
		n.load(mb * (1e6 / sizeValueBytes))
		read := n.restart()
		if first = cmp.Or(first, read); read > 2*first {
			t.Errorf("the start has read %d MB, the first one %d MB", read/1e6, first/1e6)
		}
		n.settle()
		n.coldGets()
		n.commits()
	}
}

// key returns keys in random order.
func (*sizedNode) key(i int) string { return fmt.Sprintf("order/%016x", sizetest.Scatter(i)) }

func (n *sizedNode) must(err error) {
	n.T.Helper()
	if err != nil {
		n.T.Fatal(err)
	}
}

func (n *sizedNode) usage() sizetest.Usage { return sizetest.UsageOf(n.PID()) }

// load imports keys until the node has so many, and stops it.
func (n *sizedNode) load(keys int) {
	items := func(yield func(client.Item, error) bool) {
		for i := n.keys; i < keys; i++ {
			if !yield(client.Item{Key: n.key(i), Value: sizetest.Value(i, sizeValueBytes)}, nil) {
				return
			}
		}
	}
	var largestLog int64
	before, start := n.usage(), time.Now()
	_, err := n.c.Import(n.T.Context(), items, client.ImportOptions{Progress: func(client.ImportResult) {
		largestLog = max(largestLog, bytesIn(datadir.RaftLog(n.Dir)))
	}})
	n.must(err)
	after, took, loaded := n.usage(), time.Since(start), float64(keys-n.keys)*sizeValueBytes
	n.must(n.Stop())
	n.keys = keys
	n.T.Logf("  load: %.1f MB/s, %.0f s of CPU for each GB, %.1f bytes written for each; the raft log had up to %d MiB",
		loaded/1e6/took.Seconds(), (after.CPU-before.CPU).Seconds()*1e9/loaded, float64(after.Written-before.Written)/loaded, largestLog>>20)
	if largestLog > sizeLogBytes {
		n.T.Errorf("the raft log has exceeded its limit of %d MiB", sizeLogBytes>>20)
	}
}

// restart returns the bytes that the node reads until it is ready.
func (n *sizedNode) restart() (read int64) {
	tables := sizetest.Evict(n.T, datadir.Engine(n.Dir))
	logs := sizetest.Evict(n.T, n.Dir) - tables
	files, _ := filepath.Glob(filepath.Join(datadir.Engine(n.Dir), "*.sst"))
	_, _ = os.ReadFile(fleet.Binary(n.T)) // so that the program does not count as read
	start := time.Now()
	n.Start(0)
	n.Ready(0)
	read = n.usage().Read
	n.T.Logf("  start: %.1f s, %.1f MB read; the disk has %.0f MB in %d tables, and %.1f MB of logs", time.Since(start).Seconds(),
		float64(read)/1e6, float64(tables)/1e6, len(files), float64(logs)/1e6)
	return read
}

// settle writes until commits read little. Those of a small node first read all keys, for the filter of package writeback.
func (n *sizedNode) settle() {
	start := n.usage().Read
	for before := int64(-1 << 30); n.usage().Read-before > 16<<20; {
		before = n.usage().Read
		n.putFor(4)
	}
	n.T.Logf("  first commits: %.0f MB read", float64(n.usage().Read-start)/1e6)
}

// putFor puts four random keys in each of so many seconds.
func (n *sizedNode) putFor(seconds int) {
	for range 4 * seconds {
		i := rand.N(n.keys)
		_, err := n.c.Put(n.T.Context(), n.key(i), sizetest.Value(i, sizeValueBytes))
		n.must(err)
		n.Pause(time.Second / 4)
	}
}

// coldGets has the node read the indexes of its tables, and fill its caches. Up to 20 GB it takes the same number of gets for that, since
// the heap would otherwise follow that number. Then it measures gets, and empties the page cache before each hundred.
func (n *sizedNode) coldGets() {
	const rounds, perRound = 10, 100
	get := func(count int) (read int64, took time.Duration) {
		before, start := n.usage(), time.Now()
		for range count {
			i := rand.N(n.keys)
			if item, err := n.c.Get(n.T.Context(), n.key(i)); err != nil || !bytes.Equal(item.Value, sizetest.Value(i, sizeValueBytes)) {
				n.T.Fatalf("key %d has %.40q: %v", i, item.Value, err)
			}
		}
		return n.usage().Read - before.Read, time.Since(start)
	}
	first, _ := get(perRound)
	get(max(n.keys/100, 50_000))
	var read int64
	var took time.Duration
	for range rounds {
		sizetest.Evict(n.T, datadir.Engine(n.Dir))
		r, d := get(perRound)
		read, took = read+r, took+d
	}
	n.T.Logf("  cold get: %.1f KiB read, %v; the first ones %.1f KiB", float64(read)/1024/rounds/perRound, took/rounds/perRound,
		float64(first)/1024/perRound)
}

// commits measures all that the node does in a second with a few puts, in which its engine commits once.
func (n *sizedNode) commits() {
	before, start := n.usage(), time.Now()
	n.putFor(30)
	after, took := n.usage(), time.Since(start)
	n.T.Logf("  a second with four puts and a commit: %.1f ms of CPU", (after.CPU-before.CPU).Seconds()*1e3/took.Seconds())
	n.T.Logf("  heap: %.0f MB now, %.0f MB at the next collection; all memory but the page cache: %.0f MB",
		n.megabytes("go_memstats_heap_inuse_bytes"), n.megabytes("go_memstats_next_gc_bytes"), float64(n.usage().Memory)/1e6)
}

func (n *sizedNode) megabytes(metric string) (mb float64) {
	_, text, _ := strings.Cut(n.Metrics(), "\n"+metric+" ")
	if _, err := fmt.Sscan(text, &mb); err != nil {
		n.T.Fatalf("metric %s: %v", metric, err)
	}
	return mb / 1e6
}
