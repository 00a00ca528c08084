package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/recipes/parcels/internal/index"
)

var storedParcels = flag.Int("parcels", 0, "the parcels of TestCostOfIndexes, such as 1000000; 0: it does not run")

const (
	costClients = 64
	costRounds  = 5
	costDepots  = 100
)

// TestCostOfIndexes reports the nodes' CPU time for a put, a save and a page, as the median of rounds in which these loads take turns.
func TestCostOfIndexes(t *testing.T) {
	if *storedParcels == 0 {
		t.Skip("a measurement, not a test: give -parcels a number, such as 1000000, on a quiet machine")
	}
	f, c := fleet.StartCluster(t, 3)
	s, ctx, rng := newCarrier(c), t.Context(), seed.Rand(t)
	importParcels(t, s)
	var numbers atomic.Int64
	numbers.Store(int64(*storedParcels))
	loads := []struct {
		name string
		call func() error
	}{
		{"put of a parcel", func() error {
			p := sampleParcel(int(numbers.Add(1)))
			_, err := c.PutJSON(ctx, "plain/"+index.Tag(p.Number), p)
			return err
		}},
		{"save of a new parcel", func() error {
			p := sampleParcel(int(numbers.Add(1)))
			return c.Txn(ctx, func(tx *client.Tx) error { return s.parcels.Save(ctx, tx, p.Number, p) })
		}},
		{"save that moves one index key", func() error {
			p := sampleParcel(rng.IntN(*storedParcels))
			p.Since = p.Since.Add(time.Duration(numbers.Add(1)) * time.Millisecond)
			return c.Txn(ctx, func(tx *client.Tx) error { return s.parcels.Save(ctx, tx, p.Number, p) })
		}},
		{"page of 50", func() error { return readPage(t, s, rng) }},
	}
	cpu, rates := make([][]time.Duration, len(loads)), make([][]float64, len(loads))
	for range costRounds {
		for i, load := range loads {
			before, began := nodesCPU(f), time.Now()
			calls := runFor(t, 4*time.Second, load.call)
			rates[i] = append(rates[i], float64(calls)/time.Since(began).Seconds())
			cpu[i] = append(cpu[i], (nodesCPU(f)-before)/time.Duration(calls))
		}
	}
	for i, load := range loads {
		slices.Sort(cpu[i])
		slices.Sort(rates[i])
		t.Logf("%-30s %6.0f a second, CPU %v of %v", load.name, rates[i][costRounds/2], cpu[i][costRounds/2], cpu[i])
	}

	began := time.Now()
	if err := s.parcels.Fill(ctx, c, "parcels-by-depot", true); err != nil {
		t.Fatal(err)
	}
	stored, err := c.Count(ctx, s.parcels.Prefix)
	t.Logf("check of one index of %d parcels: %v (%v)", stored, time.Since(began).Round(time.Second), err)
}

func sampleParcel(i int) *parcel {
	at := time.Date(2027, 1, 1, 0, 0, i, 0, time.UTC)
	return &parcel{
		Number: fmt.Sprintf("DE%010d", i), Customer: fmt.Sprint("c", i%100_000), Depot: fmt.Sprint("d", i%costDepots), State: "sorted",
		Since: at, Created: at, Updated: at, Deadline: at.Add(48 * time.Hour), Scans: []string{"s1", "s2"},
	}
}

// importParcels writes the keys that Save would, but faster. The final check confirms that.
func importParcels(t *testing.T, s carrier) {
	items := func(yield func(client.Item, error) bool) {
		for i := range *storedParcels {
			p := sampleParcel(i)
			owner := s.parcels.Prefix + index.Tag(p.Number)
			value, err := json.Marshal(p)
			if !yield(client.Item{Key: owner, Value: value}, err) {
				return
			}
			for _, key := range indexKeys(p) {
				if !yield(client.Item{Key: key, Value: []byte(owner)}, nil) {
					return
				}
			}
		}
	}
	if _, err := s.c.Import(t.Context(), items, client.ImportOptions{}); err != nil {
		t.Fatal(err)
	}
}

// readPage reads a full page from a random place in the first half of a depot's parcels.
func readPage(t *testing.T, s carrier, rng *rand.Rand) error {
	p := sampleParcel(rng.IntN(*storedParcels / 2))
	prefix, start := index.Key("parcels-by-depot", p.Depot, p.State), index.Key("parcels-by-depot", p.Depot, p.State, p.Since)
	page, _, err := s.parcels.Page(t.Context(), s.c, client.ListOptions{Prefix: prefix, Start: start, Limit: 50})
	if err == nil && len(page) != 50 {
		return fmt.Errorf("a page has %d parcels: give -parcels at least %d", len(page), 2*50*costDepots)
	}
	return err
}

// runFor lets all clients repeat a call, and returns the number of calls.
func runFor(t *testing.T, d time.Duration, call func() error) int64 {
	var calls atomic.Int64
	var clients errgroup.Group
	began := time.Now()
	for range costClients {
		clients.Go(func() error {
			for ; time.Since(began) < d; calls.Add(1) {
				if err := call(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := clients.Wait(); err != nil {
		t.Fatal(err)
	}
	return calls.Load()
}

func nodesCPU(f *fleet.Fleet) (sum time.Duration) {
	var pids []int
	for _, n := range f.Nodes {
		pids = append(pids, n.PID())
	}
	usages, err := process.ReadUsages(pids)
	if err != nil {
		f.T.Fatal(err)
	}
	for _, u := range usages {
		sum += u.CPU
	}
	return sum
}
