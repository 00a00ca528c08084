package systemtest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const (
	groupJournals   = 5000
	appendsPerFault = 1250
)

// TestGroupOfGoAndPythonWorkers lets journals grow while the workers of one group, and the nodes, are killed and paused. Each worker
// extends a hash chain for each journal, so an entry that is lost, repeated or out of order changes the chain's end.
func TestGroupOfGoAndPythonWorkers(t *testing.T) {
	tier.Search(t)
	workers := workerCommands(t, "../../..")
	g := newMixedGroup(t, 3)
	g.addWorker("go", workers["go"]...)
	g.addWorker("python", workers["python"]...)

	g.growUnderFaults()
	g.check()
	g.loseWatchHistory()
	g.check()
}

// TestNewWorkerAdoptsAGroupOfTheRelease is a deploy from the latest release, whose workers are built from its source. One of them is at
// work when a new one joins. The old one must exit, and the new one must continue exactly where it was.
func TestNewWorkerAdoptsAGroupOfTheRelease(t *testing.T) {
	tier.Search(t)
	old, current := workerCommands(t, fleet.SourceOf(t, release.Latest)), workerCommands(t, "../../..")
	for _, languages := range [][2]string{{"go", "python"}, {"python", "go"}} {
		t.Run(languages[0]+" of the release", func(t *testing.T) {
			g := newMixedGroup(t, 1)
			g.addWorker(languages[0], old[languages[0]]...)
			g.grow(2 * appendsPerFault)()
			g.Eventually("the old worker is at work", func() bool { return len(g.values("chain/")) > 1000 }) // over a tenth of all entries
			grown := g.grow(groupJournals)
			g.addWorker(languages[1], append(current[languages[1]], "15")...)
			g.awaitExitWithError(g.workers[0])
			grown()
			grown = g.grow(appendsPerFault)
			g.disturbWorker(g.workers[1], syscall.SIGSTOP, 6*time.Second)
			grown()
			g.check()
			g.Eventually("health counts the new worker, and has no warning", func() bool {
				h, err := g.c.Health(t.Context())
				return err == nil && len(h.ConsumerGroups) == 1 && h.ConsumerGroups[0].Workers == 1 && !g.warns()
			})
		})
	}
}

// workerCommands returns the commands of the workers in a source tree, by their language. They take a MaxLag in seconds as a further
// argument.
func workerCommands(t *testing.T, root string) map[string][]string {
	if _, err := exec.LookPath("python3"); err != nil && os.Getenv("CI") == "" {
		t.Skipf("%v: the Python client is not tested", err)
	}
	dirs, err := filepath.Glob(filepath.Join(root, "*/*/systemtest/testdata/groupworker")) // a release may have this package elsewhere
	if err != nil || len(dirs) != 1 {
		t.Fatalf("the source of the workers is in %q: %v", dirs, err)
	}
	dir, program := dirs[0], filepath.Join(t.TempDir(), "groupworker")
	if out, err := exec.Command("go", "build", "-C", dir, "-buildvcs=false", tier.TrimPathFlag(), "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return map[string][]string{
		"go": {program}, "python": {"env", "PYTHONPATH=" + filepath.Join(root, "api/python"), "python3", "-B", filepath.Join(dir, "worker.py")},
	}
}

func newMixedGroup(t *testing.T, nodes int, flags ...string) *mixedGroup {
	f, c := fleet.StartCluster(t, nodes, flags...)
	f.Eventually("the cluster has all features", func() bool {
		cluster, err := c.Cluster(t.Context())
		return err == nil && cluster.Upgrade != nil && cluster.Upgrade.Level == uint32(feature.Newest)
	})
	return &mixedGroup{Fleet: f, c: c, rng: seed.Rand(t)}
}

// mixedGroup is a cluster with a consumer group of several processes.
type mixedGroup struct {
	*fleet.Fleet
	c        *client.Client
	rng      *rand.Rand
	workers  []*groupWorker
	appended int // the number of entries in all journals

	successor atomic.Pointer[client.Client] // takes the appends after a switchover
}

// groupWorker is a worker of the group, through its restarts.
type groupWorker struct {
	language string // also the name of its client, which its key in the group contains
	args     []string
	log      testlog.Log
	cmd      *exec.Cmd // nil while it is killed
}

func (g *mixedGroup) addWorker(language string, args ...string) {
	w := &groupWorker{language: language, args: args}
	g.workers = append(g.workers, w)
	g.T.Cleanup(func() {
		g.kill(w)
		if g.T.Failed() {
			g.T.Logf("log of the %s worker:\n%s", language, fleet.Tail(w.log.String(), 40))
		}
	})
	g.start(w)
}

// start returns when the worker has joined the group. Until then it would end at an outage.
func (g *mixedGroup) start(w *groupWorker) {
	earlier := g.values("at/live/workers/")
	cmd := exec.Command(w.args[0], w.args[1:]...)
	cmd.Env = append(os.Environ(), "RINGKV_NODES="+strings.Join(g.Addrs(), ","))
	cmd.Stdout, cmd.Stderr = &w.log, &w.log
	if err := cmd.Start(); err != nil {
		g.T.Fatal(err)
	}
	w.cmd = cmd
	g.Eventually("the "+w.language+" worker joins", func() bool {
		for id, value := range g.values("at/live/workers/") {
			if (value == w.language || strings.Contains(value, strconv.Quote(w.language))) && earlier[id] == "" {
				return true
			}
		}
		return false
	})
}

// kill fails the test if the worker has already ended by itself.
func (g *mixedGroup) kill(w *groupWorker) {
	if w.cmd == nil {
		return
	}
	_ = w.cmd.Process.Kill()
	if err := w.cmd.Wait(); w.cmd.ProcessState.Exited() {
		g.T.Errorf("the %s worker has ended by itself: %v", w.language, err)
	}
	w.cmd = nil
}

func (g *mixedGroup) awaitExitWithError(w *groupWorker) {
	defer time.AfterFunc(fleet.Patience, func() { w.signal(syscall.SIGKILL) }).Stop()
	if err := w.cmd.Wait(); w.cmd.ProcessState.ExitCode() != 1 {
		g.T.Errorf("the %s worker has ended with %v, want exit code 1", w.language, err)
	}
	w.cmd = nil
}

func (w *groupWorker) signal(s syscall.Signal) { _ = w.cmd.Process.Signal(s) }

// growUnderFaults kills and pauses each worker, and a random node, twice each, in random order. Some faults end before
// the other worker takes over, and some after it.
func (g *mixedGroup) growUnderFaults() {
	const node = 2 // the other victims are indexes of workers
	for _, s := range slices.Repeat([]syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP}, 2) {
		for _, victim := range g.rng.Perm(3) {
			grown := g.grow(appendsPerFault)
			g.Pause(seed.N(g.rng, time.Second))
			length := seed.N(g.rng, 8*time.Second)
			if victim == node {
				g.disturbNode(g.rng.IntN(len(g.Nodes)), s, length)
			} else {
				g.disturbWorker(g.workers[victim], s, length)
			}
			grown()
		}
	}
}

func (g *mixedGroup) disturbWorker(w *groupWorker, s syscall.Signal, length time.Duration) {
	g.T.Logf("the %s worker is %v for %v", w.language, s, length)
	if s == syscall.SIGKILL {
		g.kill(w)
		g.Pause(length)
		g.start(w)
		return
	}
	w.signal(s)
	g.Pause(length)
	w.signal(syscall.SIGCONT)
}

func (g *mixedGroup) disturbNode(i int, s syscall.Signal, length time.Duration) {
	g.T.Logf("%s is %v for %v", g.Nodes[i].Name, s, length)
	if s == syscall.SIGKILL {
		g.Nodes[i].Kill()
		g.Pause(length)
		g.StartReady(i)
		return
	}
	g.Nodes[i].Signal(s)
	g.Pause(length)
	g.Nodes[i].Signal(syscall.SIGCONT)
	g.Ready(i)
}

// grow appends n entries in the background, and returns a function that waits for them. Every other entry goes to the next of all journals.
// The rest go to ten of them, at which two workers meet after a pause.
func (g *mixedGroup) grow(n int) (wait func()) {
	const writers = 8
	first := g.appended
	g.appended += n
	var all sync.WaitGroup
	g.T.Cleanup(all.Wait)
	for writer := range writers {
		all.Go(func() {
			for i := first + writer; i < first+n; i += writers {
				journal := i / 2 % groupJournals
				if i%2 == 1 {
					journal %= 10
				}
				g.appendOnce(journal, strconv.Itoa(i))
			}
		})
	}
	return all.Wait
}

func (g *mixedGroup) appendOnce(journal int, text string) {
	ctx, cancel := context.WithTimeout(g.T.Context(), fleet.Patience)
	defer cancel()
	txn := client.NewTxn().IdempotencyKey("append-"+text).Append(fmt.Sprintf("ledger/{%d}", journal), []byte(text))
	for {
		_, err := cmp.Or(g.successor.Load(), g.c).Transact(ctx, txn)
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			g.T.Errorf("append %s: %v", text, err)
			return
		}
		g.Pause(100 * time.Millisecond)
	}
}

// loseWatchHistory pauses the workers while the journals grow, and until the nodes have dropped those changes. No append follows, so
// only a scan can find the entries.
func (g *mixedGroup) loseWatchHistory() {
	t, ctx := g.T, g.T.Context()
	for _, w := range g.workers {
		w.signal(syscall.SIGSTOP)
	}
	for i, p := range g.Nodes { // or the events would wait in the workers' connections
		p.Kill()
		g.StartReady(i)
	}
	watch, err := g.c.Watch(ctx, "ledger/")
	if err != nil {
		t.Fatal(err)
	}
	cursor := watch.Cursor() // later than those of the workers
	watch.Close()
	g.grow(appendsPerFault)()

	for i := range g.Nodes {
		g.dropHistory(g.ClientOf(i), cursor)
	}
	refused := len(g.Nodes)
	g.Eventually("the metrics count the test's own refused cursors", func() bool { return g.refusedCursors() == refused })
	for _, w := range g.workers {
		w.signal(syscall.SIGCONT)
		g.Eventually("a node refuses the cursor of the "+w.language+" worker", func() bool { return g.refusedCursors() > refused })
		refused = g.refusedCursors()
	}
}

// dropHistory writes other keys until a node refuses to watch from the cursor.
func (g *mixedGroup) dropHistory(node *client.Client, cursor string) {
	const writers, valueBytes, historyBytes = 128, 60 << 10, 128 << 20 // the history omits values of more than 64 KiB
	ctx := g.T.Context()
	for range 4 * historyBytes / (writers * valueBytes) {
		watch, err := node.Watch(ctx, "ledger/", client.WatchFrom(cursor))
		if errors.Is(err, client.ErrCursorTooOld) {
			return
		}
		if err == nil {
			watch.Close()
		}
		var all sync.WaitGroup
		for n := range writers {
			all.Go(func() { _, _ = g.c.Put(ctx, fmt.Sprint("ballast/", n), make([]byte, valueBytes)) }) // most will succeed
		}
		all.Wait()
	}
	g.T.Fatal("the nodes keep the changes after four times the size of their history")
}

// refusedCursors returns how many watches the nodes have refused because their history is too short.
func (g *mixedGroup) refusedCursors() (sum int) {
	for _, p := range g.Nodes {
		for line := range strings.Lines(p.Metrics()) {
			if strings.HasPrefix(line, "ringkv_http_requests_total{") && strings.Contains(line, `route="/v1/watch",status="410"`) {
				n, _ := strconv.Atoi(strings.Fields(line)[1])
				sum += n
			}
		}
	}
	return sum
}

// check waits until the group has no backlog, and compares its effects with the journals.
func (g *mixedGroup) check() {
	t := g.T
	want, ends, entries := g.chains()
	if journals := min(groupJournals, (g.appended+1)/2); len(want) != journals || entries != g.appended {
		t.Fatalf("%d journals have %d entries, want %d with %d", len(want), entries, journals, g.appended)
	}
	for left := groupJournals + 1; left > 0; { // it waits for as long as the workers make progress
		before := left
		g.Eventually(fmt.Sprintf("fewer than %d journals have a backlog", before), func() bool {
			g.Pause(time.Second)
			positions := g.values("at/")
			left = 0
			for name, end := range ends {
				if !strings.HasPrefix(positions[name], end+"@") {
					left++
				}
			}
			return left < before
		})
	}
	got := g.values("chain/")
	for name, chain := range want {
		if got[name] != chain {
			t.Fatalf("journal %s at %s: the group has computed the chain %q, want %q", name, ends[name], got[name], chain)
		}
	}
	handled := 0
	for _, w := range g.workers {
		share := g.handledBy(w)
		t.Logf("the %s worker has handled %d of %d entries", w.language, share, entries)
		if share < entries/10 {
			t.Errorf("the %s worker has handled less than a tenth of the entries", w.language)
		}
		handled += share
	}
	if problems := g.values("at/problems/"); handled != entries || len(problems) > 0 {
		t.Errorf("the workers have counted %d entries, want %d; the stored problems are %q", handled, entries, problems)
	}
}

func (g *mixedGroup) handledBy(w *groupWorker) (entries int) {
	for _, text := range g.values("share/" + w.language + "/") {
		n, _ := strconv.Atoi(text)
		entries += n
	}
	return entries
}

// chains reads the journals. It returns the end of each hash chain and the last number by name, and the number of entries.
func (g *mixedGroup) chains() (chains, ends map[string]string, entries int) {
	chains, ends = make(map[string]string), make(map[string]string)
	for item, err := range g.c.List(g.T.Context(), client.ListOptions{Prefix: "ledger/", PageSize: 1000}) {
		if err != nil {
			g.T.Fatal(err)
		}
		name, digits, isEntry := strings.Cut(strings.TrimPrefix(item.Key, "ledger/"), "/")
		if isEntry {
			ends[name] = strings.TrimLeft(digits, "0")
			link := fmt.Appendf(nil, "%s ledger/%s@%s.%d %s", chains[name], name, ends[name], item.Version, item.Value)
			chains[name] = fmt.Sprintf("%x", sha256.Sum256(link))
			entries++
		}
	}
	return chains, ends, entries
}

// values returns the values below a prefix, by the rest of their keys.
func (g *mixedGroup) values(prefix string) map[string]string {
	values := make(map[string]string)
	for item, err := range g.c.List(g.T.Context(), client.ListOptions{Prefix: prefix, PageSize: 1000}) {
		if err != nil {
			g.T.Fatal(err)
		}
		values[strings.TrimPrefix(item.Key, prefix)] = string(item.Value)
	}
	return values
}
