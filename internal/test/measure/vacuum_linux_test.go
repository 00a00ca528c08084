package measure

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

var vacuumMB = flag.Int("vacuum-mb", 0, "data of each node in TestVacuumAtSize, such as 3000; 0: it does not run")

// vacuumed is three nodes with all partitions each, beside writers, an archiver and a watcher.
type vacuumed struct {
	*largePartition
	archiver *fleet.Archiver

	watched  atomic.Int64 // events
	watchErr atomic.Pointer[error]
}

// TestVacuumAtSize fills three nodes, each in a cgroup of -cgroup-mib. It deletes a hundredth of the keys, which lie in all tables, and
// vacuums. Then it deletes nine tenths, and vacuums again. It prints the time, the CPU time and the extra disk of both, and the slowest
// put. The tables must shrink to a quarter, and neither the watcher nor the archive may lose a change.
//
// Both vacuums use --now. Otherwise they would do the same work, but first wait a day for the idempotency keys of the import.
func TestVacuumAtSize(t *testing.T) {
	if *vacuumMB == 0 {
		t.Skip("needs -vacuum-mb")
	}
	v := startVacuumed(t)
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	clients.Go(func() { v.writers.run(ctx) })
	clients.Go(func() { v.watch(ctx) })
	v.measureUsualCPU()

	v.deleteKeys(func(key string) bool { return strings.HasSuffix(key, "01") })
	v.vacuum()
	full := v.tableBytes()
	v.deleteKeys(func(key string) bool { return !strings.HasSuffix(key, "0") })
	deleted := v.tableBytes()
	v.vacuum()
	for i, left := range v.tableBytes() {
		t.Logf("tables of %s: %d MB full, %d MB after the deletes, %d MB after the vacuum, or %.0f %%", v.Nodes[i].Name,
			full[i]/1e6, deleted[i]/1e6, left/1e6, 100*float64(left)/float64(full[i]))
		if left > full[i]/4 {
			t.Errorf("%s has kept more than a quarter of its tables", v.Nodes[i].Name)
		}
	}
	stop()
	clients.Wait()
	verified, err := v.writers.verify(t.Context(), v.c)
	v.must(err)
	t.Logf("all %d overwritten keys have their last acknowledged value", verified)
}

func startVacuumed(t *testing.T) *vacuumed {
	var cgroups []sizetest.Cgroup // they must outlast the nodes
	for range 3 {
		cgroups = append(cgroups, sizetest.NewCgroup(t, *cgroupMiB<<20))
	}
	v := &vacuumed{largePartition: &largePartition{Fleet: fleet.New(t, 3), megabytes: *vacuumMB}}
	v.Extra = []string{"--scrub-interval", "0"}
	for i, cgroup := range cgroups {
		v.Use(cgroup.Confine(t, fleet.Binary(t)), i)
		v.StartReady(i)
	}
	v.c = v.Client()
	t.Cleanup(func() { _ = v.c.Close() })
	v.awaitHealthy()
	v.load()
	v.writers.skip = 9 // they write the keys that stay
	dir := t.TempDir()
	v.archiver = v.NewArchiver(dir, dir)
	v.archiver.Start()
	v.await(func(*api.Health) bool { return strings.Contains(v.archiver.Log.String(), "full backup stored") })
	return v
}

// watch counts the changes of all keys, until ctx ends or the watch fails.
func (v *vacuumed) watch(ctx context.Context) {
	w, err := v.c.Watch(ctx, "")
	if err == nil {
		defer w.Close()
	}
	for err == nil {
		if _, err = w.Next(ctx); err == nil {
			v.watched.Add(1)
		}
	}
	v.watchErr.Store(&err)
}

func (v *vacuumed) deleteKeys(selected func(key string) bool) {
	began := time.Now()
	deleted, err := v.c.DeleteItems(v.T.Context(), func(yield func(client.Item, error) bool) {
		for item, err := range v.c.List(v.T.Context(), client.ListOptions{KeysOnly: true, PageSize: api.MaxListLimit}) {
			if (err != nil || selected(item.Key)) && !yield(item, err) {
				return
			}
		}
	}, nil)
	v.must(err)
	v.T.Logf("deleted %d keys in %v", deleted, time.Since(began).Round(time.Second))
}

func (v *vacuumed) tableBytes() (bytes [3]int64) {
	for i, n := range v.Nodes {
		bytes[i] = bytesIn(datadir.Engine(n.Dir))
	}
	return bytes
}

// vacuum measures the command.
func (v *vacuumed) vacuum() {
	watched, logged := v.watched.Load(), len(v.archiver.Log.String())
	v.measure("vacuum", []int{0, 1, 2}, func() {
		ended := make(chan error, 1)
		go func() {
			out, err := v.Command(v.T.Context(), v.Nodes, "vacuum", "--now").CombinedOutput()
			if err != nil {
				err = fmt.Errorf("%w: %s", err, out)
			}
			ended <- err
		}()
		v.await(func(*api.Health) bool { return len(ended) > 0 })
		v.must(<-ended)
	})
	if err := v.watchErr.Load(); err != nil || v.watched.Load() == watched {
		v.T.Fatalf("the watcher has got %d events meanwhile, and has ended with %v", v.watched.Load()-watched, err)
	}
	if news := v.archiver.Log.String()[logged:]; strings.Contains(news, "no longer has the changes") {
		v.T.Fatalf("the archive has a gap:\n%s", news)
	}
}
