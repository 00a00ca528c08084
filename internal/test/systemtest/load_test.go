package systemtest

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/workload"
)

var seedFlag = flag.Uint64("seed", 0, "seed of the clients' requests and of the faults; default: a fixed one, or one from TEST_SEED")

// seedOf returns the seed of a test's requests and faults.
func seedOf(t testing.TB) uint64 {
	t.Helper()
	return cmp.Or(*seedFlag, seed.Base(t)+1)
}

// newRand is seed.Rand that follows -seed.
func newRand(t testing.TB) *rand.Rand {
	t.Helper()
	return seed.New(seedOf(t), t.Name())
}

// load is the checked workload on a fleet.
type load struct {
	*workload.Workload
	f      *fleet.Fleet
	faults *rand.Rand // draws the faults beside the load
	trace  *workload.Trace
	teller *client.Client // for goOn
	enough func() error   // passes once each part has shown that it works
}

// leastSuccesses is how often each main kind of request must succeed in every test.
const leastSuccesses = 5

// prompt are the parts that neither wait for the expiry of a lock nor take few steps.
const prompt = workload.All &^ (workload.Locks | workload.Copies | workload.Journals)

// The paces of the clients. Without a pause they take all processors, also while a test only waits for a node.
const (
	calmPause  = 200 * time.Millisecond
	briskPause = 50 * time.Millisecond // for few parts, and for faults that must meet running requests
)

// The sizes of the bank. An audit of the large one holds up all transfers, and seldom succeeds on a busy machine with faults.
const (
	usualAccounts = 90
	manyAccounts  = 1000
)

// startLoad completes cfg for a fleet, and starts the workload. The Redis clients take part after Fleet.OpenRedisPorts.
func startLoad(f *fleet.Fleet, cfg workload.Config) *load {
	f.T.Helper()
	l := &load{f: f, faults: newRand(f.T), trace: newTrace(f.T)}
	cfg.Trace, cfg.Await, cfg.RealTime = l.trace, l.await, true
	cfg.Seed = seedOf(f.T)
	cfg.Latency, cfg.Fsync = time.Millisecond, 2*time.Millisecond
	cfg.Keys, cfg.Accounts = 12, cmp.Or(cfg.Accounts, usualAccounts)
	if cfg.Connect == nil {
		cfg.Connect = func(_ int, direct bool, rng *rand.Rand) *client.Client {
			return connect(f, client.Config{Nodes: shuffledAddrs(f, rng), Direct: direct})
		}
	}
	if f.Nodes[0].Redis != "" {
		_, cfg.RedisPassword = fleet.Credentials() // a node without a secret takes any password
		cfg.DialRedis = func(ctx context.Context, rng *rand.Rand) (net.Conn, error) {
			return f.Nodes[rng.IntN(len(f.Nodes))].DialRedis(ctx)
		}
	}
	l.teller = cfg.Connect(0, false, rand.New(rand.NewPCG(0, 0)))
	cfg.Level = levelOf(f, l.teller)
	f.T.Logf("the load begins at feature level %d, with -seed %d", cfg.Level, cfg.Seed)
	l.Workload = workload.Start(f.T.Context(), cfg)
	f.T.Cleanup(l.Close)
	l.enough = l.Progress(workload.All, leastSuccesses)
	return l
}

// newTrace returns a trace whose failures are those of the test. Its file stays if the test fails.
func newTrace(t *testing.T) *workload.Trace {
	file, err := os.CreateTemp("", "ringkv-load-*.log") //nolint:usetesting // it must outlive the test
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		file.Close()
		if t.Failed() {
			t.Log("all requests are in", file.Name())
		} else {
			os.Remove(file.Name())
		}
	})
	return &workload.Trace{File: file, Report: func(line string) { t.Error(line) }, Start: time.Now()}
}

// connect returns a client that lasts until the end of the test.
func connect(f *fleet.Fleet, cfg client.Config) *client.Client {
	c, err := f.Nodes[0].Connect(cfg)
	if err != nil {
		f.T.Fatal(err)
	}
	f.T.Cleanup(func() { _ = c.Close() })
	return c
}

func shuffledAddrs(f *fleet.Fleet, rng *rand.Rand) []string {
	addrs := f.Addrs()
	rng.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}

// clientsOfEach returns for each node a client that asks no other.
func clientsOfEach(f *fleet.Fleet, nodes []*fleet.Node) (clients []*client.Client) {
	for _, p := range nodes {
		clients = append(clients, connect(f, client.Config{Nodes: []string{p.HTTP}, Direct: true}))
	}
	return clients
}

func levelOf(f *fleet.Fleet, c *client.Client) (level feature.Level) {
	f.Eventually("a node tells the feature level", func() bool {
		cluster, err := c.Cluster(f.T.Context())
		if err != nil || cluster.Upgrade == nil {
			return false
		}
		level = feature.Level(cluster.Upgrade.Level)
		return true
	})
	return level
}

// await repeats check until it passes. It ends the test as soon as the workload has found a broken promise.
func (l *load) await(check func() error) error {
	for end := time.Now().Add(fleet.Patience); ; l.f.Pause(100 * time.Millisecond) {
		if l.trace.Failed() {
			l.f.T.FailNow()
		}
		if err := check(); err == nil || time.Now().After(end) {
			return err
		}
	}
}

func (l *load) require(progress func() error) {
	l.f.T.Helper()
	if err := l.await(progress); err != nil {
		l.f.T.Fatalf("the clients make no progress: %v", err)
	}
}

// goOn waits until the clients have done some more. It makes a transfer and an audit itself, because the clients seldom draw some
// requests of the bank, and mostly give them too little time for a busy machine.
func (l *load) goOn() {
	l.f.T.Helper()
	others := l.Progress(prompt&^workload.Bank, 2)
	l.require(func() error { return l.UseBank(l.teller) })
	l.require(others)
}

// stop ends the writes, once enough has succeeded to show anything.
func (l *load) stop() {
	l.f.T.Helper()
	l.require(l.enough)
	l.Stop()
}

// finish ends the writes, reads everything through each of the nodes, and judges the histories.
func (l *load) finish(through ...*fleet.Node) {
	l.f.T.Helper()
	l.stop()
	l.ReadAll(true, clientsOfEach(l.f, through)...)
	l.check()
}

// check judges the histories, and logs what has happened.
func (l *load) check() {
	t := l.f.T
	t.Helper()
	l.Check()
	counts := l.trace.Counts()
	var lines strings.Builder
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&lines, "\n%7d %s", counts[name], name)
	}
	t.Log(&lines)
	if decided, undecided := counts[workload.CountDecided], counts[workload.CountUndecided]; undecided > decided {
		t.Errorf("the search has given up %d histories of ranges, and decided only %d", undecided, decided)
	}
}

// sawBackup adds a backup to the histories, as one read between two times of the trace.
func (l *load) sawBackup(path string, began, end time.Duration) {
	l.f.T.Helper()
	file, err := os.ReadFile(path)
	if err != nil {
		l.f.T.Fatal(err)
	}
	values, err := workload.ValuesOf(file)
	if err != nil {
		l.f.T.Fatalf("read %s: %v", path, err)
	}
	l.SawSnapshot(values, began, end)
}

// sawRestored does the same with the keys that each node of a restored cluster lists.
func (l *load) sawRestored(f *fleet.Fleet, began, end time.Duration) {
	f.T.Helper()
	for _, c := range clientsOfEach(f, f.Nodes) {
		values, err := workload.ListValues(f.T.Context(), c, "")
		if err != nil {
			f.T.Fatalf("list the restored keys: %v", err)
		}
		l.SawRestored(values, began, end, l.trace.Now()-end+time.Second) // a header has whole seconds
	}
}
