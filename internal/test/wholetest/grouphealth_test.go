//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
)

const groupMaxLag = 15 * time.Second

// monitoredGroup is a consumer group with the least MaxLag.
type monitoredGroup struct {
	*world
	c     *client.Client
	hangs atomic.Bool   // the function hangs in the journal {0}
	takes time.Duration // each call of the function
}

func monitoredScript(t *testing.T, play func(*monitoredGroup)) {
	playScript(t, shape{
		seed: 1, nodes: 1, replicas: 1, partitions: 2, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: time.Millisecond,
	}, func(w *world) { play(&monitoredGroup{world: w, c: w.nodes[0].admin}) })
}

// startWorker returns a function that stops the worker as SIGTERM does, and one that kills it: its key then stays.
func (g *monitoredGroup) startWorker() (stop, kill func()) {
	c := g.newClient(g.desk, client.Config{Nodes: []string{g.nodes[0].http()}})
	stop = g.work(c)
	return stop, func() {
		_ = c.Close()
		stop()
	}
}

func (g *monitoredGroup) work(c *client.Client) (stop func()) {
	group := client.Group{Journals: "j/", Positions: "at/", Effects: []string{}, MaxLag: groupMaxLag}
	group.OnProblem = func(client.JournalProblem) {}
	return routine.Start(g.t.Context(), func(ctx context.Context) {
		err := c.WithPrefix("shop/").Consume(ctx, group, func(ctx context.Context, _ *client.Tx, e client.GroupEntry) error {
			for routine.Sleep(ctx, g.takes) && g.hangs.Load() && e.Name == "{0}" {
				routine.Sleep(ctx, time.Second)
			}
			return ctx.Err()
		})
		if !errors.Is(err, context.Canceled) && !errors.Is(err, client.ErrClosed) {
			g.fail("Consume returned %v", err)
		}
	})
}

func (g *monitoredGroup) appendTo(journals int) {
	txn := client.NewTxn()
	for i := range journals {
		txn.Append(fmt.Sprintf("shop/j/{%d}", i), nil)
	}
	_, err := g.c.Transact(g.within(patience), txn)
	g.must(err)
}

// wantFor requires these problems in each second of a time, in which it calls each.
func (g *monitoredGroup) wantFor(d time.Duration, each func(second int), codes ...string) {
	for second := range int(d / time.Second) {
		each(second)
		g.pass(time.Second)
		if got := g.problems(); !slices.Equal(got, codes) {
			g.fail("after %d s health has %v, want %v: %s", second+1, got, codes, g.healthText(g.nodes[0]))
			return
		}
	}
}

// wantWithin waits for these problems, and calls each in every second.
func (g *monitoredGroup) wantWithin(d time.Duration, each func(second int), codes ...string) {
	for second := 0; !slices.Equal(g.problems(), codes); second++ {
		if second == int(d/time.Second) {
			g.fail("after %v health says %s, want %v", d, g.healthText(g.nodes[0]), codes)
			return
		}
		each(second)
		g.pass(time.Second)
	}
}

func idle(int) {}

func TestHealthWarnsOfAGroupWithoutProgress(t *testing.T) {
	monitoredScript(t, func(g *monitoredGroup) {
		const warnsWithin = groupMaxLag + 15*time.Second
		_, killOther := g.startWorker()
		_, kill := g.startWorker()
		g.appendTo(20)
		g.wantFor(time.Minute, idle)

		killOther()
		g.wantFor(time.Minute, func(int) { g.appendTo(20) })
		kill()
		g.wantWithin(warnsWithin, idle, "group_behind")
		stop, _ := g.startWorker()
		stopOther, _ := g.startWorker()
		g.wantWithin(5*time.Second, idle)

		g.hangs.Store(true)
		g.appendTo(20)
		g.wantFor(groupMaxLag-5*time.Second, idle)
		g.wantWithin(20*time.Second, idle, "group_behind")
		g.wantFor(time.Minute, idle, "group_behind")
		g.hangs.Store(false)
		g.wantWithin(10*time.Second, idle)
		stop()
		stopOther()
	})
}

func TestRestartsHideNoWarning(t *testing.T) {
	for _, killed := range []bool{false, true} {
		t.Run(fmt.Sprint("killed ", killed), func(t *testing.T) {
			monitoredScript(t, func(g *monitoredGroup) {
				end := func() {}
				restart := func(second int) {
					if second%5 == 0 {
						end()
						stop, kill := g.startWorker()
						end = map[bool]func(){false: stop, true: kill}[killed]
					}
				}
				g.hangs.Store(true)
				g.appendTo(20)
				g.wantWithin(groupMaxLag+15*time.Second, restart, "group_behind")
				g.wantFor(time.Minute, restart, "group_behind")
				g.hangs.Store(false)
				g.wantWithin(20*time.Second, idle)

				g.wipePrefix(g.c, "shop/j/{1}") // as if its partition had lost its keys
				_, err := g.c.Transact(g.within(patience), client.NewTxn().Append("shop/j/{DE/1}", nil))
				g.must(err)
				g.wantWithin(10*time.Second, idle, "group_stopped")
				for second := range 40 {
					restart(second)
					g.pass(time.Second)
					if !slices.Contains(g.problems(), "group_stopped") {
						g.fail("after %d s health says %s", second, g.healthText(g.nodes[0]))
					}
				}
				_, err = g.c.DeleteJournal(g.within(patience), "shop/j/{1}", client.DeleteJournalOptions{Positions: []string{"shop/at/"}})
				g.must(err)
				g.wantWithin(20*time.Second, idle, "group_stopped")
				_, err = g.c.DeleteJournal(g.within(patience), "shop/j/{DE/1}", client.DeleteJournalOptions{})
				g.must(err)
				g.wantWithin(20*time.Second, idle)
				end()
			})
		})
	}
}

// The journals are never idle: each gets an entry a second, and a call takes half a second.
func TestDeployOfWorkersRaisesNoWarning(t *testing.T) {
	for _, every := range []int{2, 7} {
		t.Run(fmt.Sprint("every ", every), func(t *testing.T) {
			monitoredScript(t, func(g *monitoredGroup) {
				g.takes = 500 * time.Millisecond
				var stops []func()
				g.wantFor(90*time.Second, func(second int) {
					g.appendTo(20)
					if second%every == 0 {
						stop, _ := g.startWorker()
						stops = append(stops, stop)
					}
					if second%every == 1 && len(stops) > 3 {
						stops[0]()
						stops = stops[1:]
					}
				})
				for _, stop := range stops {
					stop()
				}
			})
		})
	}
}

// Each entry waits for 10 s, for minutes.
func TestSteadyBacklogRaisesNoWarning(t *testing.T) {
	monitoredScript(t, func(g *monitoredGroup) {
		g.takes = 995 * time.Millisecond
		stop, _ := g.startWorker()
		defer stop()
		g.pass(time.Second)
		for range 10 {
			g.appendTo(1)
		}
		g.wantFor(2*time.Minute, func(int) { g.appendTo(1) })
	})
}

// The worker's watch continues after the outage, and shows entries that have waited for a minute as if they were new.
func TestReturnOfAWorkerHidesNoWarning(t *testing.T) {
	monitoredScript(t, func(g *monitoredGroup) {
		c := g.newClient(g.net.Host(clientIP(groupHost)), client.Config{Nodes: []string{g.nodes[0].http()}})
		defer g.work(c)()
		g.wantFor(10*time.Second, idle)
		g.cutOff(clientIP(groupHost))
		g.hangs.Store(true)
		g.appendTo(20)
		g.pass(time.Minute)
		g.mendNetwork()
		g.wantFor(time.Minute, idle, "group_behind")
		g.hangs.Store(false)
		g.wantWithin(20*time.Second, idle)
	})
}
