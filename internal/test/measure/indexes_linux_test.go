package measure

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
	"github.com/ringkv/ringkv/internal/test/seed"
)

var (
	indexRecords  = flag.Int("index-records", 0, "records that TestIndexCosts stores, such as 1000000; 0: it does not run")
	buildRecords  = flag.String("index-build-records", "", "numbers of records for TestBuildOfAnIndex, such as 1000000,3000000")
	indexRounds   = flag.Int("index-rounds", 5, "rounds of TestIndexCosts")
	indexProfiles = flag.String("index-profiles", "", "TestIndexCosts only writes CPU profiles of each kind of put into this directory")
)

const (
	orderCallers = 64
	orderPage    = 50
)

// orderKey returns keys in random order.
func orderKey(prefix string, i int) string {
	return fmt.Sprintf("%s%016x", prefix, sizetest.Scatter(i))
}

// shop is a cluster with orders.
type shop struct {
	*fleet.Fleet
	c      *client.Client
	stored int
}

func (s *shop) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

// load imports orders until the cluster has so many.
func (s *shop) load(orders int) {
	_, err := s.c.Import(s.T.Context(), func(yield func(client.Item, error) bool) {
		for i := s.stored; i < orders; i++ {
			if !yield(client.Item{Key: orderKey("orders/", i), Value: sizetest.OrderValue(i, 0)}, nil) {
				return
			}
		}
	}, client.ImportOptions{})
	s.must(err)
	s.stored = orders
	awaitQuiet(s)
}

// awaitQuiet waits for the compactions that a load has caused.
func awaitQuiet(shops ...*shop) {
	var nodes sync.WaitGroup
	for _, s := range shops {
		for _, n := range s.Nodes {
			nodes.Go(func() { sizetest.AwaitQuiet(n.PID(), 1500*time.Millisecond) })
		}
	}
	nodes.Wait()
}

// repeat lets all callers share a number of calls.
func (s *shop) repeat(calls int, call func() error) {
	var begun atomic.Int64
	var callers errgroup.Group
	for range orderCallers {
		callers.Go(func() (err error) {
			for err == nil && begun.Add(1) <= int64(calls) {
				err = call()
			}
			return err
		})
	}
	s.must(callers.Wait())
}

// profile writes CPU profiles of the first node, one after the other, until 200,000 calls and their compactions have ended.
func (s *shop) profile(name string, call func() error) {
	var downloads errgroup.Group
	var ended atomic.Bool
	downloads.Go(func() (err error) {
		for part := 1; err == nil && !ended.Load(); part++ {
			err = s.saveProfile(filepath.Join(*indexProfiles, fmt.Sprintf("%s-%d.pprof", name, part)))
		}
		return err
	})
	s.repeat(200_000, call)
	awaitQuiet(s)
	ended.Store(true)
	s.must(downloads.Wait())
}

func (s *shop) saveProfile(file string) error {
	node := s.Nodes[0]
	req, err := http.NewRequestWithContext(s.T.Context(), http.MethodGet, node.URL(api.PathProfile+"?"+api.QuerySeconds+"=10"), nil)
	if err != nil {
		return err
	}
	resp, err := node.HTTPClient(0).Do(req)
	if err != nil {
		return err
	}
	profile, err := io.ReadAll(resp.Body)
	return errors.Join(err, resp.Body.Close(), os.WriteFile(file, profile, 0o600))
}

func medianOf[T float64 | time.Duration](values []T) T {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

// TestIndexCosts prints what writes and pages cost the nodes. Two clusters have the same orders: this build with three indexes, and
// the latest release without any. It compares one load at a time, because a compaction also rewrites what earlier loads have left.
func TestIndexCosts(t *testing.T) {
	if *indexRecords == 0 {
		t.Skip("needs -index-records")
	}
	indexed, released := &shop{Fleet: fleet.New(t, 3)}, &shop{Fleet: fleet.New(t, 3)}
	released.Use(fleet.Released(t), 0, 1, 2)
	indexed.c, released.c = indexed.StartAll(), released.StartAll()
	for _, x := range sizetest.OrderIndexes("orders/") {
		indexed.must(indexed.c.CreateIndex(t.Context(), x))
	}
	indexed.load(*indexRecords)
	released.load(*indexRecords)

	rng := seed.Rand(t)
	var numbers atomic.Int64
	numbers.Store(int64(*indexRecords))
	create := func(s *shop, prefix string) func() error {
		return func() error {
			i := int(numbers.Add(1))
			_, err := s.c.Put(t.Context(), orderKey(prefix, i), sizetest.OrderValue(i, 0))
			return err
		}
	}
	overwrite := func(s *shop) func() error {
		return func() error {
			i := rng.IntN(s.stored)
			_, err := s.c.Put(t.Context(), orderKey("orders/", i), sizetest.OrderValue(i, time.Duration(numbers.Add(1))*time.Second))
			return err
		}
	}
	page := func() error {
		i := rng.IntN(indexed.stored / 2)
		o := client.QueryOptions{Equal: []any{sizetest.OrderSeller(i), sizetest.OrderState}, Start: sizetest.OrderCreated(i)}
		o.Limit = orderPage
		items, _, err := indexed.c.QueryPage(t.Context(), "by-seller", o)
		if err == nil && len(items) != orderPage {
			return fmt.Errorf("a page has %d orders: give -index-records at least %d", len(items), 2*orderPage*sizetest.OrderSellers)
		}
		return err
	}
	if *indexProfiles != "" {
		indexed.profile("new-indexed", create(indexed, "orders/"))
		released.profile("new-released", create(released, "orders/"))
		indexed.profile("overwrite-indexed", overwrite(indexed))
		released.profile("overwrite-released", overwrite(released))
		return
	}
	const puts, pages = 10_000, 1000
	plain := orderLoad{released, puts, create(released, "plain/")}
	orderLoad{indexed, puts, create(indexed, "plain/")}.compare("put of a new key outside all indexes", plain)
	orderLoad{indexed, pages, page}.compare("page of 50 at a random place", plain)
	orderLoad{indexed, puts, create(indexed, "orders/")}.compare("put of a new record", orderLoad{released, puts, create(released, "orders/")})
	orderLoad{indexed, puts, overwrite(indexed)}.compare("put that moves one entry of a record", orderLoad{released, puts, overwrite(released)})
}

// orderLoad is the calls of one turn.
type orderLoad struct {
	shop  *shop
	calls int
	call  func() error
}

// compare prints the CPU time of the nodes for one call, beside that of a baseline in another cluster. In each round the two loads take
// ten turns, so that both meet the same speed of the machine. A round includes the compactions that follow. Only some rounds have a large
// compaction, so compare also prints the means.
func (l orderLoad) compare(name string, baseline orderLoad) {
	const turns = 10
	loads := [2]orderLoad{l, baseline}
	var cpu [2][]time.Duration
	var mean [2]time.Duration
	var ratios []float64
	for round := range *indexRounds {
		before := [2]time.Duration{cpuTime(l.shop.Fleet), cpuTime(baseline.shop.Fleet)}
		for turn := range 2 * turns {
			next := loads[turn%2]
			next.shop.repeat(next.calls, next.call)
		}
		awaitQuiet(l.shop, baseline.shop)
		for i, load := range loads {
			each := (cpuTime(load.shop.Fleet) - before[i]) / time.Duration(turns*load.calls)
			cpu[i] = append(cpu[i], each.Round(time.Microsecond))
			mean[i] += each / time.Duration(*indexRounds)
		}
		ratios = append(ratios, float64(cpu[0][round])/float64(cpu[1][round]))
	}
	l.shop.T.Logf("%s: mean CPU %v of %v; a put of the latest release: %v of %v; ratio of the means %.2f, median %.2f of %.2f",
		name, mean[0], cpu[0], mean[1], cpu[1], float64(mean[0])/float64(mean[1]), medianOf(ratios), ratios)
}

const (
	buildNodeBytes   = 512 << 20
	buildPutsASecond = 1000
)

// TestBuildOfAnIndex builds an index of three fields on three nodes of 512 MiB, beside 1,000 puts a second over its records. It prints the
// time, the longest put, the most memory of a node, and the CPU time for each record beyond that of the puts.
//
// Each build gets a new cluster. Nodes delete the entries of a dropped index in the background, and that work would count as the CPU time
// of the puts.
func TestBuildOfAnIndex(t *testing.T) {
	if *buildRecords == "" {
		t.Skip("needs -index-build-records")
	}
	for size := range strings.SplitSeq(*buildRecords, ",") {
		records, err := strconv.Atoi(size)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(size, func(t *testing.T) {
			s := startSmallShop(t)
			s.load(records)
			b := s.build()
			t.Logf("%d records in %v, CPU %v each; the longest of %d puts took %v; a node had up to %d MiB",
				records, b.took.Round(time.Second), b.cpu/time.Duration(records), b.puts, b.longest.Round(time.Millisecond), b.memory>>20)
		})
	}
}

// startSmallShop starts three nodes, each in a cgroup of buildNodeBytes.
func startSmallShop(t *testing.T) *shop {
	var cgroups [3]sizetest.Cgroup
	for i := range cgroups {
		cgroups[i] = sizetest.NewCgroup(t, buildNodeBytes)
	}
	s := &shop{Fleet: fleet.New(t, len(cgroups))}
	for i, cgroup := range cgroups {
		s.Use(cgroup.Confine(t, fleet.Binary(t)), i)
	}
	s.c = s.StartAll()
	return s
}

// besidePuts is what happened while a function ran beside the puts.
type besidePuts struct {
	took, cpu, longest time.Duration
	puts, memory       int64
}

// build creates an index. The CPU time that it returns is that of the build and its compactions alone.
func (s *shop) build() besidePuts {
	x := sizetest.OrderIndexes("orders/")[0]
	alone := s.besidePuts(buildPutsASecond, func() { s.Pause(10 * time.Second) })
	b := s.besidePuts(buildPutsASecond, func() { s.must(s.c.CreateIndex(s.T.Context(), x)) })
	b.cpu -= alone.cpu / time.Duration(alone.puts) * time.Duration(b.puts)
	return b
}

// besidePuts calls run while puts start at a fixed rate. A put's time counts from when it was due.
func (s *shop) besidePuts(perSecond int, run func()) (b besidePuts) {
	var mu sync.Mutex // guards b.longest
	var puts errgroup.Group
	var ended atomic.Bool
	rng := seed.Rand(s.T)
	before, began := cpuTime(s.Fleet), time.Now()
	puts.Go(func() error {
		for ; !ended.Load(); b.puts++ {
			due, i := began.Add(time.Duration(b.puts)*time.Second/time.Duration(perSecond)), rng.IntN(s.stored)
			time.Sleep(time.Until(due))
			puts.Go(func() error {
				_, err := s.c.Put(s.T.Context(), orderKey("orders/", i), sizetest.OrderValue(i, time.Since(began)))
				mu.Lock()
				defer mu.Unlock()
				b.longest = max(b.longest, time.Since(due))
				return err
			})
			if b.puts%100 == 0 {
				b.memory = max(b.memory, sizetest.UsageOf(s.Nodes[b.puts/100%3].PID()).Memory)
			}
		}
		return nil
	})
	func() {
		defer ended.Store(true)
		run()
	}()
	took := time.Since(began)
	s.must(puts.Wait())
	awaitQuiet(s)
	b.took, b.cpu = took, cpuTime(s.Fleet)-before
	return b
}
