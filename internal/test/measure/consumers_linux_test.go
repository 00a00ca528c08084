package measure

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var (
	drainEntries = flag.Int("drain-entries", 0, "the backlog of TestDrainSpeed, such as 50000; 0: it does not run")
	idleJournals = flag.Int("idle-journals", 0, "the journals of TestIdleGroup, such as 100000; 0: it does not run")
	backlog      = flag.Int("backlog", 0, "the entries of TestBacklogMemory, such as 1000000; 0: it does not run")
	nowJournals  = flag.Int("from-now-journals", 0, "the journals of TestStartFromNow, such as 200000; 0: it does not run")
	workerOf     = flag.String("worker-of", "", "makes TestWorkerProcess a worker: the folder of the journals, and the addresses of the nodes")
)

// inParallel calls work for the numbers below n, on so many goroutines.
func inParallel(t *testing.T, goroutines, n int, work func(i int) error) {
	var next atomic.Int64
	var running sync.WaitGroup
	for range goroutines {
		running.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && !t.Failed(); i = int(next.Add(1)) - 1 {
				if err := work(i); err != nil {
					t.Error(err)
				}
			}
		})
	}
	running.Wait()
}

func journalKey(folder string, i int) string { return fmt.Sprintf("%s{%d}", folder, i) }

func groupOf(folder string) client.Group {
	return client.Group{Journals: folder, Positions: "at/" + folder, Effects: []string{"points/" + folder}}
}

// addPoint is the effect of an entry, in the partition of its journal.
func addPoint(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
	tx.Add("points/"+e.Journal, 1)
	return nil
}

// awaitDrained waits until the group has no backlog. handled says when a look is worth its cost.
func awaitDrained(f *fleet.Fleet, c *client.Client, folder string, handled func() bool) {
	for drained := false; !drained; {
		for !handled() {
			f.Pause(5 * time.Millisecond)
		}
		drained = true
		for j, err := range c.Journals(f.T.Context(), groupOf(folder)) {
			if err != nil || j.Problem != nil {
				f.T.Fatal(err, j.Problem)
			}
			drained = drained && j.Backlog() == 0
		}
	}
}

// TestDrainSpeed lets 64 clients append a backlog, and reports how fast workers drain it, and how many of their commits fail.
func TestDrainSpeed(t *testing.T) {
	if *drainEntries == 0 {
		t.Skip("a measurement, not a test: give -drain-entries a number, such as 50000, on a quiet machine")
	}
	f, c := fleet.StartCluster(t, 3)
	for row, shape := range []struct{ journals, entries, workers int }{
		{5000, *drainEntries, 1}, {5000, 5000, 1}, {1, *drainEntries, 1}, {5000, *drainEntries, 2},
	} {
		folder := fmt.Sprintf("ledger%d/", row)
		began, cpu := time.Now(), cpuTime(f, os.Getpid())
		inParallel(t, 64, shape.entries, func(i int) error {
			_, err := c.Transact(t.Context(), client.NewTxn().Append(journalKey(folder, i%shape.journals), make([]byte, 100)))
			return err
		})
		appended, appendCPU := time.Since(began), cpuTime(f, os.Getpid())-cpu

		var runs, commits, attempts atomic.Int64
		hook := func(ctx context.Context, call *client.Call) (context.Context, func()) {
			return ctx, func() {
				attempts.Add(int64(call.Attempts))
				if call.Err == nil {
					commits.Add(1)
				}
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		var workers sync.WaitGroup
		began = time.Now()
		for range shape.workers {
			worker, err := f.Nodes[0].Connect(client.Config{Nodes: f.Addrs(), Hook: hook})
			if err != nil {
				t.Fatal(err)
			}
			workers.Go(func() {
				defer worker.Close()
				err := worker.Consume(ctx, groupOf(folder), func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
					runs.Add(1)
					return addPoint(ctx, tx, e)
				})
				if !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			})
		}
		awaitDrained(f, c, folder, func() bool { return runs.Load() >= int64(shape.entries) || t.Failed() })
		drained, drainCPU := time.Since(began), cpuTime(f, os.Getpid())-cpu-appendCPU
		lost, all := attempts.Load()-commits.Load(), attempts.Load()
		stop()
		workers.Wait()
		t.Logf("%+v: appended %.0f a second, drained %.0f, ratio %.2f; %d of %d attempts lost", shape, float64(shape.entries)/appended.Seconds(),
			float64(shape.entries)/drained.Seconds(), appended.Seconds()/drained.Seconds(), lost, all)
		t.Logf("    CPU for each entry: %v to append, %v to drain, ratio %.2f", appendCPU/time.Duration(shape.entries),
			drainCPU/time.Duration(shape.entries), drainCPU.Seconds()/appendCPU.Seconds())
	}
}

// writeJournals writes journals with so many entries of 100 bytes each, faster than appends would. With consumed, their group exists, and
// its positions are at their ends.
func writeJournals(t *testing.T, c *client.Client, folder string, journals, entries int, consumed bool) {
	items := func(yield func(client.Item, error) bool) {
		for i := range journals * entries {
			if !yield(client.Item{Key: client.EntryKey(journalKey(folder, i/entries), int64(i%entries+1)), Value: make([]byte, 100)}, nil) {
				return
			}
		}
	}
	if _, err := c.Import(t.Context(), items, client.ImportOptions{}); err != nil {
		t.Fatal(err)
	}
	const batch = 1000
	inParallel(t, 2, (journals+batch-1)/batch, func(n int) error {
		counters := client.NewTxn(client.Managed(), client.ExactlyOnce())
		for i := n * batch; i < min((n+1)*batch, journals); i++ {
			counters.PutAs(journalKey(folder, i), keyformat.AdoptedID.CounterType(), fmt.Append(nil, entries))
		}
		_, err := c.Transact(t.Context(), counters)
		return err
	})
	if !consumed {
		return
	}
	g := groupOf(folder)
	g.FromNow = true
	if err := c.CreateGroup(t.Context(), g); err != nil {
		t.Fatal(err)
	}
}

// TestStartFromNow reports when a group that starts from now has handled its first entry. That is appended a second after the call of
// Consume, to the journal that a scan reaches last. It runs with one worker, and with four that start together.
func TestStartFromNow(t *testing.T) {
	if *nowJournals == 0 {
		t.Skip("a measurement, not a test: give -from-now-journals a number, such as 200000, on a quiet machine")
	}
	f, c := fleet.StartCluster(t, 3)
	writeJournals(t, c, "ledger/", *nowJournals, 1, false)
	last := journalKey("ledger/", min(9, *nowJournals-1)) // the brace sorts after the digits
	for _, workers := range []int{1, 4} {
		f.Pause(5 * time.Second)
		effects := fmt.Sprintf("points%d/", workers)
		g := client.Group{Journals: "ledger/", Positions: fmt.Sprintf("at%d/", workers), Effects: []string{effects}, FromNow: true}
		watch, err := c.Watch(t.Context(), effects)
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		began, cpu := time.Now(), cpuTime(f, os.Getpid())
		for range workers {
			worker := f.Client()
			running.Go(func() {
				defer stop()
				err := worker.Consume(ctx, g, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
					tx.Put(effects+e.Name, e.Value)
					return nil
				})
				if !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			})
		}
		f.Pause(time.Second)
		if _, err := c.Transact(ctx, client.NewTxn().Append(last, []byte("new"))); err != nil {
			t.Error(err)
		}
		first, err := watch.Next(ctx)
		took, tookCPU := time.Since(began), cpuTime(f, os.Getpid())-cpu
		stop()
		running.Wait()
		watch.Close()
		if err != nil || string(first.Value) != "new" {
			t.Fatalf("the first effect is %q: %v", first.Value, err)
		}
		t.Logf("%d journals, %d workers: the first new entry was handled after %.1f s, and %.1f s of CPU in nodes and clients",
			*nowJournals, workers, took.Seconds(), tookCPU.Seconds())
	}
}

// TestWorkerProcess is the worker that other tests start, so that they can measure its process.
func TestWorkerProcess(t *testing.T) {
	args := strings.Fields(*workerOf)
	if len(args) == 0 {
		t.Skip("a part of other measurements")
	}
	c, err := client.New(client.Config{Nodes: args[1:]})
	if err == nil {
		err = c.Consume(t.Context(), groupOf(args[0]), addPoint)
	}
	t.Fatal(err)
}

func startWorker(f *fleet.Fleet, folder string) (pid int, stop func()) {
	worker := exec.CommandContext(f.T.Context(), os.Args[0], "-test.run=^TestWorkerProcess$", "-worker-of="+folder+" "+strings.Join(f.Addrs(), " "))
	worker.Stdout = os.Stdout
	if err := worker.Start(); err != nil {
		f.T.Fatal(err)
	}
	return worker.Process.Pid, func() {
		_ = worker.Process.Kill()
		_ = worker.Wait()
	}
}

// TestIdleGroup reports what a scan costs with a tenth of the journals and with all, and what a worker costs between its scans.
func TestIdleGroup(t *testing.T) {
	if *idleJournals == 0 {
		t.Skip("a measurement, not a test: give -idle-journals a number, such as 100000, on a quiet machine")
	}
	f, c := fleet.StartCluster(t, 3)
	writeJournals(t, c, "few/", *idleJournals/10, 1, true)
	writeJournals(t, c, "all/", *idleJournals, 1, true)
	f.Pause(3 * time.Second)
	scanCPU := make(map[string]time.Duration)
	for range 3 {
		for folder, scans := range map[string]int{"few/": 10, "all/": 1} {
			before := cpuTime(f, os.Getpid())
			for range scans {
				awaitDrained(f, c, folder, func() bool { return true })
			}
			scanCPU[folder] += (cpuTime(f, os.Getpid()) - before) / time.Duration(3*scans)
		}
	}
	t.Logf("CPU of a scan, in nodes and client: %v, and %v with ten times the journals: %.1f times", scanCPU["few/"], scanCPU["all/"],
		scanCPU["all/"].Seconds()/scanCPU["few/"].Seconds())

	_ = c.Close() // the nodes now serve only the worker
	pid, stop := startWorker(f, "all/")
	defer stop()
	f.Pause(5*time.Second + 2*scanCPU["all/"])
	const idle = 15 * time.Second
	before := requestsServed(f)
	f.Pause(idle)
	t.Logf("an idle worker: %.2f requests a second, %d connections", (requestsServed(f)-before)/idle.Seconds(), socketsOf(t, pid))
}

// requestsServed returns how many requests the nodes have answered, apart from those for their metrics.
func requestsServed(f *fleet.Fleet) (sum float64) {
	for _, node := range f.Nodes {
		for line := range strings.Lines(node.Metrics()) {
			var n float64
			if strings.HasPrefix(line, "ringkv_http_requests_total{") && !strings.Contains(line, "/metrics") {
				_, _ = fmt.Sscan(line[strings.LastIndex(line, " "):], &n)
			}
			sum += n
		}
	}
	return sum
}

func socketsOf(t *testing.T, pid int) (n int) {
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if target, _ := os.Readlink(file); strings.HasPrefix(target, "socket:") {
			n++
		}
	}
	return n
}

// TestBacklogMemory reports the peak memory of a worker that drains a backlog.
func TestBacklogMemory(t *testing.T) {
	if *backlog == 0 {
		t.Skip("a measurement, not a test: give -backlog a number, such as 1000000")
	}
	const journals = 1000
	f, c := fleet.StartCluster(t, 3)
	writeJournals(t, c, "ledger/", journals, *backlog/journals, false)
	pid, stop := startWorker(f, "ledger/")
	defer stop()
	awaitDrained(f, c, "ledger/", func() bool {
		f.Pause(time.Second)
		return true
	})
	usages, err := process.ReadUsages([]int{pid})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d entries in %d journals: at most %d MiB, and %d connections", *backlog, journals, usages[0].Peak>>20, socketsOf(t, pid))
}
