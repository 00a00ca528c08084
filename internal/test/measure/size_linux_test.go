package measure

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

var (
	sizesMB   = flag.String("sizes-mb", "", "ascending sizes at which TestNodeAtSize measures, such as 2000,20000; empty: it does not run")
	sizeDir   = flag.String("size-dir", "", "data directory that TestNodeAtSize keeps, and fills further in the next run; empty: a temporary one")
	cgroupMiB = flag.Int64("cgroup-mib", 2048, "memory of the node in TestNodeAtSize, with the page cache; 0: no limit")
)

const sizeValueBytes, sizePartitions = 4000, 64

// sizedNode is the only node of a cluster, in a cgroup.
type sizedNode struct {
	*fleet.Fleet
	*fleet.Node
	c    *client.Client
	tags [sizePartitions]string // of each partition
	keys int
}

// TestNodeAtSize fills one node. At each size it starts the node again with an empty page cache, and prints what the start, a cold get and a
// commit cost, and the heap.
func TestNodeAtSize(t *testing.T) {
	if *sizesMB == "" {
		t.Skip("needs -sizes-mb")
	}
	cgroup, f := sizetest.NewCgroup(t, *cgroupMiB<<20), fleet.New(t, 1)
	n := &sizedNode{Fleet: f, Node: f.Nodes[0]}
	f.Use(cgroup.Confine(t, fleet.Binary(t)), 0)
	f.Extra = append(f.Extra, "--partitions", fmt.Sprint(sizePartitions))
	n.Dir = cmp.Or(*sizeDir, n.Dir)
	n.findTags()
	f.Start(0)
	f.Ready(0)
	n.c = n.ClientOf(0)
	for size := range strings.SplitSeq(*sizesMB, ",") {
		mb, err := strconv.Atoi(size)
		if err != nil {
			t.Fatalf("-sizes-mb: %v", err)
		}
		t.Logf("%d MB of values", mb)
		n.load(mb * (1e6 / sizeValueBytes))
		n.restart()
		n.settle()
		n.coldGets()
		n.commits()
	}
}

// key returns a key of partition i modulo their number.
func (n *sizedNode) key(i int) string { return fmt.Sprintf("%sorder/%010d", n.tags[i%len(n.tags)], i) }

func (n *sizedNode) findTags() {
	r, err := ring.New(sizePartitions)
	n.must(err)
	for i := 0; slices.Contains(n.tags[:], ""); i++ {
		tag := fmt.Sprintf("{%d}", i)
		n.tags[r.Partition([]byte(tag))] = tag
	}
}

func (n *sizedNode) must(err error) {
	n.T.Helper()
	if err != nil {
		n.T.Fatal(err)
	}
}

func (n *sizedNode) usage() sizetest.Usage { return sizetest.UsageOf(n.PID()) }

// load stops the node, and adds keys to its engine in their order. That takes a fifth of the time of an import.
func (n *sizedNode) load(keys int) {
	n.must(n.Stop())
	e, err := badgerdb.Open(badgerdb.Config{Dir: datadir.Engine(n.Dir), CheckBytes: 1})
	n.must(err)
	n.must(e.Upgrade())
	for p := range sizePartitions {
		n.loadPartition(e, ring.PartitionID(p), keys)
	}
	n.keys = keys
	n.loadIndex(e)
	sizetest.AwaitQuiet(os.Getpid(), 5*time.Second)
	n.must(e.Close())
}

func (n *sizedNode) loadPartition(e *badgerdb.Engine, p ring.PartitionID, keys int) {
	v := e.View()
	meta, err := layout.ReadMeta(v, p)
	v.Close()
	n.must(err)
	var items []engine.Write
	var values []byte
	for i := int(meta.Keys)*sizePartitions + int(p); i < keys; i += sizePartitions {
		meta.Revision, meta.Keys, meta.Bytes = meta.Revision+1, meta.Keys+1, meta.Bytes+uint64(len(n.key(i))+sizeValueBytes)
		key, start := layout.AppendItemKey(nil, p, []byte(n.key(i))), len(values)
		values = layout.AppendItem(values, &layout.Item{Version: meta.Revision, Length: sizeValueBytes, Inline: sizetest.Value(i, sizeValueBytes)})
		items = append(items, engine.Write{Key: key, Value: values[start:]})
		if len(values) > 5e6 {
			n.must(e.WriteAll(items))
			items, values = items[:0], values[:0]
		}
	}
	meta.Longest = sizeValueBytes
	n.must(e.WriteAll(append(items, engine.Write{Key: layout.MetaKey(p, layout.MetaRecord), Value: layout.AppendMeta(nil, &meta)})))
}

// loadIndex writes the key index. It comes last, so that the commits of the items do not overlap.
func (n *sizedNode) loadIndex(e *badgerdb.Engine) {
	var writes []engine.Write
	for p := range sizePartitions {
		for i := p; i < n.keys; i += sizePartitions {
			key := layout.AppendItemKey(nil, ring.PartitionID(p), []byte(n.key(i)))
			if writes = append(writes, engine.Write{Key: layout.AppendIndexKey(nil, key), Value: layout.IndexValue(key)}); len(writes) == 80_000 {
				n.must(e.WriteAll(writes))
				writes = writes[:0]
			}
		}
	}
	n.must(e.WriteAll(writes))
}

func (n *sizedNode) restart() {
	tables := sizetest.Evict(n.T, datadir.Engine(n.Dir))
	logs := sizetest.Evict(n.T, n.Dir) - tables
	files, _ := filepath.Glob(filepath.Join(datadir.Engine(n.Dir), "*.sst"))
	_, _ = os.ReadFile(fleet.Binary(n.T)) // so that the program does not count as read
	start := time.Now()
	n.Start(0)
	n.Ready(0)
	n.T.Logf("  start: %.1f s, %.1f MB read; the disk has %.0f MB in %d tables, and %.1f MB of logs", time.Since(start).Seconds(),
		float64(n.usage().Read)/1e6, float64(tables)/1e6, len(files), float64(logs)/1e6)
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
