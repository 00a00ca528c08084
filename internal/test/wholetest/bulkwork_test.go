//go:build unix

package wholetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// eachKillShape plays on clusters whose shapes and faults the seed decides.
func eachKillShape(t *testing.T, play func(*world)) {
	for number := range seed.Series(t, tier.Pick(2, 8)) {
		t.Run(strconv.FormatUint(number, 10), func(t *testing.T) {
			rng := seed.New(number, "bulk work")
			s := shape{
				seed: number, replicas: pick(rng, 1, 2, 3, 5), partitions: pick(rng, 1, 4, 16), expect: true, threads: 1,
				deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: pick(rng, time.Millisecond, 10*time.Millisecond),
				fsync: 10 * time.Millisecond, actions: []string{"kill", "power-loss", "reset", "join", "drain"},
			}
			s.nodes = max(s.replicas, 3)
			playScript(t, s, play)
		})
	}
}

// killedProgram starts main again and again on a host of its own, until stop is called. It kills the program after a random time.
func killedProgram(w *world, host int, lifetime time.Duration, main func(context.Context, *client.Client, *rand.Rand)) (stop func()) {
	rng, addrs := seed.New(w.shape.seed, "program "+strconv.Itoa(host)), w.httpAddrs()
	return routine.Start(w.t.Context(), func(ctx context.Context) {
		for routine.Sleep(ctx, between(rng, 0, lifetime/10)) {
			process := w.net.Host(clientIP(host))
			c, err := client.New(client.Config{Nodes: addrs, Network: process})
			w.must(err)
			running, cancel := context.WithCancel(ctx)
			kill := time.AfterFunc(between(rng, 0, lifetime), func() {
				process.Kill()
				cancel()
			})
			main(running, c, rng)
			kill.Stop()
			cancel()
			_ = c.Close()
			process.Kill()
		}
	})
}

// killNodesUntil kills and restarts nodes. It fails the run if that goes on for ten minutes.
func killNodesUntil(w *world, done func() bool) {
	for end := time.Now().Add(10 * time.Minute); !done() && !w.failed(); {
		w.pass(between(w.rng, 0, 300*time.Millisecond))
		w.act()
		w.pass(between(w.rng, 0, 2*time.Second))
		for _, n := range w.filter((*node).down) {
			w.start(n)
		}
		w.pass(between(w.rng, 0, 3*time.Second))
		if time.Now().After(end) {
			w.fail("the work has not ended")
		}
	}
}

func importRecords(w *world, count int, item func(i int) client.Item) {
	items := func(yield func(client.Item, error) bool) {
		for i := 0; i < count && yield(item(i), nil); i++ {
		}
	}
	w.must(errorOf(w.nodes[0].admin.Import(w.within(patience), items, client.ImportOptions{})))
}

// Two runners add a million to a field, to which a writer adds ones. The writer works in bursts, so pages of all lengths occur.
func TestUpdateAllChangesEachRecordOnce(t *testing.T) {
	const records, million = 2500, 1_000_000
	key := func(i int) string { return fmt.Sprintf("ship/%04d", i) }
	raise := func(item client.Item) (any, error) {
		var record struct{ N int }
		err := item.JSON(&record)
		return map[string]int{"n": record.N + million}, err
	}
	opts := client.UpdateAllOptions{Prefix: "ship/", ProgressKey: "updates/raise"}
	eachKillShape(t, func(w *world) {
		importRecords(w, records, func(i int) client.Item { return client.Item{Key: key(i), Value: []byte(`{"n":0}`)} })
		var position atomic.Int64
		var interrupted, written, complete atomic.Bool
		run := func(ctx context.Context, c *client.Client, _ *rand.Rand) {
			status, err := c.UpdateAll(ctx, opts, func(item client.Item) (any, error) {
				i, _ := strconv.Atoi(item.Key[len(opts.Prefix):])
				position.Store(int64(i))
				for i > records/2 && (!interrupted.Load() || !written.Load()) && ctx.Err() == nil { // a fast update would meet neither
					time.Sleep(10 * time.Millisecond)
				}
				return raise(item)
			})
			switch {
			case err == nil && status.Earlier+status.Changed == records:
				complete.Store(true)
			case err == nil || ctx.Err() == nil:
				w.fail("a runner has ended with %+v, %v", status, err)
			default:
				interrupted.Store(true)
			}
		}
		var acknowledged, possible [records]int
		write := func(ctx context.Context, c *client.Client, rng *rand.Rand) {
			for range rng.IntN(20) {
				i := min(max(int(position.Load())+50-rng.IntN(200), 0), records-1)
				_, err := c.Transact(ctx, client.NewTxn().AddField(key(i), "/n", 1))
				if err == nil {
					acknowledged[i]++
					written.Store(true)
				}
				if err == nil || errors.Is(err, client.ErrUnknownOutcome) {
					possible[i]++
				}
			}
			<-ctx.Done()
		}
		stops := []func(){killedProgram(w, 1, time.Second, run), killedProgram(w, 2, time.Second, run), killedProgram(w, 3, 6*time.Second, write)}
		killNodesUntil(w, complete.Load)
		for _, stop := range stops {
			stop()
		}
		if !w.makeWhole() {
			return
		}
		i := 0
		for item, err := range w.nodes[0].admin.List(w.within(patience), client.ListOptions{Prefix: opts.Prefix}) {
			var record struct{ N int }
			w.must(cmp.Or(err, item.JSON(&record)))
			if record.N < million+acknowledged[i] || record.N > million+possible[i] {
				w.fail("%s has %d, after %d to %d other writes", item.Key, record.N, acknowledged[i], possible[i])
			}
			i++
		}
		if i != records {
			w.fail("%d records are left", i)
		}
	})
}

// All clocks are equal here. So two claims of one version would show as leases that overlap.
func TestClaimsHaveOneHolderAndLeaveNoJob(t *testing.T) {
	const jobs, dispatchers, lease = 300, 8, 3 * time.Second
	eachKillShape(t, func(w *world) {
		admin := w.nodes[0].admin
		w.must(admin.CreateIndex(w.within(patience), api.Index{Name: "due", Prefix: "jobs/", Fields: []api.IndexField{{Field: "/due", Type: "time"}}}))
		importRecords(w, jobs, func(i int) client.Item {
			due := time.Now().Add(between(w.rng, -10*time.Second, 10*time.Second))
			return client.Item{Key: "jobs/" + strconv.Itoa(i), Value: fmt.Appendf(nil, `{"due":%q}`, due.Format(time.RFC3339))}
		})
		var mu sync.Mutex
		leases := map[string][]time.Time{} // their ends
		dispatch := func(ctx context.Context, c *client.Client, rng *rand.Rand) {
			for item, err := range c.Claim(ctx, "due", client.ClaimOptions{Lease: lease}) {
				var job struct{ Due time.Time }
				if err = cmp.Or(err, item.JSON(&job)); err != nil {
					if ctx.Err() == nil {
						w.fail("a dispatcher has ended: %v", err)
					}
					return
				}
				mu.Lock()
				leases[item.Key] = append(leases[item.Key], job.Due)
				mu.Unlock()
				routine.Sleep(ctx, pick(rng, 0, 0, 0, 0, lease/10, lease/10, lease/10, 2*lease))
				_, _ = c.Transact(ctx, client.NewTxn().IfVersion(item.Key, item.Version).Delete(item.Key).Add("done/"+item.Key, 1))
			}
		}
		var stops []func()
		for host := range dispatchers {
			stops = append(stops, killedProgram(w, host+1, 4*lease, dispatch))
		}
		killNodesUntil(w, func() bool {
			left, err := admin.Count(w.within(time.Second), "jobs/")
			return left == 0 && err == nil
		})
		for _, stop := range stops {
			stop()
		}
		if !w.makeWhole() {
			return
		}
		repeated := 0
		for key, ends := range leases {
			slices.SortFunc(ends, time.Time.Compare)
			for i := 1; i < len(ends); i++ {
				repeated++
				if ends[i].Sub(ends[i-1]) < lease {
					w.fail("the leases of %s overlap: they end at %v", key, ends)
				}
			}
			if done, err := admin.Get(w.within(patience), "done/"+key); string(done.Value) != "1" {
				w.fail("%s was finished %q times: %v", key, done.Value, err)
			}
		}
		if len(leases) != jobs || repeated == 0 {
			w.fail("%d jobs were claimed, with %d repetitions", len(leases), repeated)
		}
	})
}

// Between any read and a commit, one of the writers changes the record.
func TestUpdateAllPassesAHotRecord(t *testing.T) {
	script(t, func(w *world) {
		importRecords(w, 150, func(i int) client.Item { return client.Item{Key: "r/" + strconv.Itoa(i), Value: []byte(`{}`)} })
		for host := range 8 {
			c := w.newClient(w.net.Host(clientIP(host+1)), client.Config{Nodes: w.httpAddrs()})
			stop := routine.Start(w.t.Context(), func(ctx context.Context) {
				for ctx.Err() == nil {
					_, _ = c.Transact(ctx, client.NewTxn().AddField("r/42", "/n", 1))
				}
			})
			defer stop()
		}
		opts := client.UpdateAllOptions{Prefix: "r/", ProgressKey: "updates/mark"}
		status, err := w.nodes[0].admin.UpdateAll(w.within(20*time.Second), opts, func(item client.Item) (any, error) {
			if item.Key == "r/42" {
				time.Sleep(30 * time.Millisecond)
			}
			return map[string]bool{"marked": true}, nil
		})
		if status.Changed != 150 || err != nil {
			w.fail("the update has ended with %+v, %v", status, err)
		}
	})
}
