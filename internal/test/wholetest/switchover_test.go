//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestSwitchoverAndBack(t *testing.T) {
	tier.Long(t)
	testSwitchoverAndBack(t, 1, 2, 8)
}

func TestSwitchoverFrom64To256Partitions(t *testing.T) {
	tier.Search(t)
	testSwitchoverAndBack(t, 3, 64, 256)
}

// Clients pay, and a consumer group counts the entries of the ledgers. Both go on at the source until after the promotion, as forgotten
// clients would. No acknowledged payment may be lost, and each entry must count once.
func testSwitchoverAndBack(t *testing.T, nodes, partitions, otherPartitions int) {
	playSource(t, nodes, partitions, false, func(w *world) {
		pay, from := newPayments(), w
		for number, partitions := range []int{otherPartitions, partitions} {
			a, paid := from.newArchive(), pay.count()
			stopArchiver, stopPaying, stopCounting := a.start(), pay.start(from, 2*nodes, 200*time.Millisecond/time.Duration(nodes)), from.countEntries()
			to := w.newSite(number+1, nodes, partitions)
			defer to.end()
			stopFollower := to.follow(a, to.operator())
			to.awaitStandby()

			began := time.Now()
			to.switchOver(a)
			w.event("the switchover has taken %v, after %d payments", time.Since(began), pay.count()-paid)
			w.pass(3 * time.Second)
			stopPaying()
			stopCounting()
			stopArchiver()
			stopFollower()
			from.loseSite()
			if from = to; pay.count() == paid {
				w.fail("no payment was acknowledged")
			}
		}
		stopPaying, stopCounting := pay.start(from, 2, 200*time.Millisecond), from.countEntries()
		defer stopCounting()
		w.pass(2 * time.Second)
		stopPaying()
		if err := from.await(func() error { return from.checkPayments(pay) }); err != nil {
			w.fail("%v", err)
		}
	})
}

// countEntries runs two workers of a consumer group, which add 1 to a key for each entry.
func (w *world) countEntries() (stop func()) {
	c := w.operator()
	group := client.Group{
		Journals: "ledger/", Positions: "counter/at/", Effects: []string{"counted/"}, Takeover: 3 * time.Second,
		OnProblem: func(p client.JournalProblem) { w.fail("the consumer group: %+v", p) },
	}
	return routine.Start(w.t.Context(), func(ctx context.Context) {
		var workers sync.WaitGroup
		for range 2 {
			workers.Go(func() {
				err := c.Consume(ctx, group, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
					tx.Add("counted/"+string(e.Value), 1)
					return nil
				})
				w.event("a worker has ended: %v", err)
			})
		}
		workers.Wait()
	})
}

// checkPayments returns an error unless the ledgers have each acknowledged payment once, the balances fit the ledgers, and the consumer
// group has counted each entry once.
func (w *world) checkPayments(pay *payments) error {
	c, ctx := w.operator(), w.within(time.Minute)
	want, entries := map[string]int64{}, 0
	for ledger := range paymentLedgers {
		for e, err := range c.Entries(ctx, fmt.Sprintf("ledger/{%d}", ledger), client.JournalPosition{}) {
			n, bad := strconv.ParseInt(string(e.Value), 10, 64)
			if err := errors.Join(err, bad); err != nil {
				return err
			}
			if want[fmt.Sprint("counted/", n)]++; want[fmt.Sprint("counted/", n)] > 1 {
				return fmt.Errorf("payment %d has two entries", n)
			}
			want[fmt.Sprint("acct/", n%paymentAccounts)]--
			want[fmt.Sprint("acct/", (n+7)%paymentAccounts)]++
			entries++
		}
	}
	for n := range pay.acked {
		if want[fmt.Sprint("counted/", n)] == 0 {
			return fmt.Errorf("the acknowledged payment %d is lost", n)
		}
	}
	for _, prefix := range []string{"acct/", "counted/"} {
		for item, err := range c.List(ctx, client.ListOptions{Prefix: prefix}) {
			got, bad := item.Int()
			if err := errors.Join(err, bad); err != nil || got != want[item.Key] {
				return fmt.Errorf("%s is %d, want %d: %v", item.Key, got, want[item.Key], err)
			}
			delete(want, item.Key)
		}
	}
	if len(want) > 0 {
		return fmt.Errorf("these keys are missing: %v", want)
	}
	w.event("the ledgers have %d entries, of which %d were acknowledged", entries, len(pay.acked))
	return nil
}

// Between distant nodes, a cut is followed by a rest of many seconds, which protects writers. A suspended cluster has none, and the rest
// would be downtime.
func TestSwitchoverFromDistantNodes(t *testing.T) {
	tier.Long(t)
	playScript(t, distantShape(3, 2, 150*time.Microsecond), func(w *world) {
		a := w.newArchive()
		defer a.start()()
		standby := w.newSite(1, 1, 2)
		defer standby.end()
		defer standby.follow(a, standby.operator())()
		w.enlarge(distances{equal, 100 * time.Millisecond})
		w.pass(8 * time.Second) // the nodes measure the distance
		stop := newPayments().start(w, 1, time.Second)
		standby.awaitStandby()
		stop()
		began := time.Now()
		_, err := w.operator().BeginSwitchover(w.within(time.Minute)) // so the command skips its rehearsal, which is no downtime
		w.must(err)
		standby.switchOver(a)
		if w.event("the switchover has taken %v", time.Since(began)); time.Since(began) > 5*time.Second {
			w.fail("that is too long")
		}
	})
}

// withStandbyOf plays with a source whose archiver runs, and a standby that is up to date.
func withStandbyOf(t *testing.T, level feature.Level, play func(w, standby *world, a *siteArchive, stopArchiver func())) {
	runScript(t, quick(shape{seed: 1, nodes: 2, replicas: 2, partitions: 2}), func(w *world) {
		w.foundingLevel = level
		w.form()
		w.must(w.await(w.allReady))
		w.must(w.nodes[0].admin.HoldUpgrade(w.within(patience), true))
		a := w.newArchive()
		a.MaxLag = 10 * time.Second
		stopArchiver := a.start()
		defer stopArchiver()
		standby := w.newSite(1, 1, 2)
		defer standby.end()
		defer standby.follow(a, standby.operator())()
		standby.awaitStandby()
		play(w, standby, a, stopArchiver)
	})
}

// switchoverFails requires an error that has a text, and a source that serves clients or not.
func (w *world) switchoverFails(a *siteArchive, text string, serves bool) {
	source := a.source.operator()
	_, err := archive.Switchover(w.within(5*time.Minute), a.config(w, w.operator()), source, false)
	if err == nil || !strings.Contains(err.Error(), text) {
		w.fail("the switchover has ended with %v, want %q", err, text)
	}
	if _, err := source.Put(w.within(patience), "probe", nil); (err == nil) != serves {
		w.fail("a put at the source: %v; want it served: %t", err, serves)
	}
}

func TestSwitchoverWaitsForItsLevel(t *testing.T) {
	withStandbyOf(t, feature.Switchovers-1, func(w, standby *world, a *siteArchive, _ func()) {
		standby.switchoverFails(a, "ringkv upgrade finish", true)
		if _, err := w.operator().BeginSwitchover(w.within(patience)); !errors.Is(err, api.ErrUpgradePending) {
			w.fail("the first step alone: %v", err)
		}
		_, err := w.operator().Suspend(w.within(patience))
		w.must(err)
		w.must(w.operator().ForceEndSuspension(w.within(patience)))
	})
}

// The archive's newest file carries a suspension that was canceled. The archiver is down, and the source has acknowledged another write.
func TestSwitchoverAfterACanceledOneLosesNoWrite(t *testing.T) {
	withStandbyOf(t, feature.Newest, func(w, standby *world, a *siteArchive, stopArchiver func()) {
		c := w.operator()
		canceled, err := c.BeginSwitchover(w.within(patience))
		w.must(err)
		standby.awaitStandby()
		stopArchiver()
		w.must(c.EndSuspension(w.within(patience)))
		_, err = c.Put(w.within(patience), "order/1", []byte("paid"))
		w.must(err)

		canceled.Successor = "late"
		if err := c.RecordSuccessor(w.within(patience), canceled); !errors.Is(err, api.ErrConflict) {
			w.fail("the record for a canceled suspension: %v", err)
		}
		standby.switchoverFails(a, "no new restore point", true)
		_, err = c.BeginSwitchover(w.within(patience)) // of a command that was killed
		w.must(err)
		standby.switchoverFails(a, "The source serves clients", true)

		defer a.start()()
		standby.switchOver(a)
		if item, err := standby.operator().Get(w.within(patience), "order/1"); err != nil || string(item.Value) != "paid" {
			w.fail("the promoted standby has %+v: %v", item, err)
		}
		w.loseSite()
		for _, n := range w.nodes {
			w.start(n)
		}
		w.must(w.await(w.allReady))
		if err := c.EndSuspension(w.within(patience)); !errors.Is(err, api.ErrConflict) {
			w.fail("a resume after a restart: %v", err)
		}
	})
}

// An operator suspends a source because another standby has taken over in a failover. No failed switchover may let it serve again.
func TestSwitchoverEndsOnlyItsOwnSuspension(t *testing.T) {
	withStandbyOf(t, feature.Newest, func(w, standby *world, a *siteArchive, stopArchiver func()) {
		stopArchiver()
		_, err := w.operator().BeginSwitchover(w.within(patience))
		w.must(err)
		_, err = w.operator().Suspend(w.within(patience))
		w.must(err)
		standby.switchoverFails(a, `"ringkv suspend" has asked for that`, false)
	})
}

// The operator has given up a killed switchover, and has failed over to the same standby.
func TestSwitchoverResumesNoSourceBesideAFailover(t *testing.T) {
	withStandbyOf(t, feature.Newest, func(w, standby *world, a *siteArchive, stopArchiver func()) {
		stopArchiver()
		_, err := w.operator().BeginSwitchover(w.within(patience))
		w.must(err)
		standby.promote(a, archive.PromoteOptions{})
		standby.switchoverFails(a, "has been promoted", false)
	})
}

// A standby's partition loses its leader after the rehearsal. The files of the suspended source change no key, so they still get loaded.
func TestSwitchoverGivesUpOnAStandbyWithoutAPartition(t *testing.T) {
	playScript(t, quick(shape{seed: 1, nodes: 1, replicas: 1, partitions: 2}), func(w *world) {
		a := w.newArchive()
		a.MaxLag = 10 * time.Second
		defer a.start()()
		standby := w.newSite(1, 1, 2)
		defer standby.end()
		defer standby.follow(a, standby.operator())()
		standby.awaitStandby()
		_, err := w.operator().BeginSwitchover(w.within(patience))
		w.must(err)
		ctx := w.within(3 * time.Minute)
		_, err = archive.Switchover(ctx, a.config(standby, uncountableStandby{standby.operator()}), w.operator(), false)
		if ctx.Err() != nil || err == nil || !strings.Contains(err.Error(), "The source serves clients") {
			w.fail("the switchover has ended with %v; it had to be interrupted: %t", err, ctx.Err() != nil)
		}
	})
}

// uncountableStandby fails the one request of a promotion that needs all partitions.
type uncountableStandby struct{ *client.Client }

func (uncountableStandby) PromoteStandby(context.Context, string, api.Promotion) (api.Standby, error) {
	return api.Standby{}, fmt.Errorf("%w: partition 1 has no leader", api.ErrUnavailable)
}

// The source and its archive both say who has taken over.
func TestNoFailoverToASecondStandbyAfterASwitchover(t *testing.T) {
	withStandbyOf(t, feature.Newest, func(w, standby *world, a *siteArchive, _ func()) {
		second := w.newSite(2, 1, 2)
		defer second.end()
		defer second.follow(a, second.operator())()
		standby.switchOver(a)
		w.pass(a.Interval)
		chosen, err := standby.operator().Cluster(w.within(patience))
		w.must(err)
		if h := w.healthAt(w.nodes[0]); !strings.Contains(fmt.Sprint(h.Problems), chosen.ClusterID) {
			w.fail("the source's health does not name its successor: %+v", h.Problems)
		}
		_, err = archive.Promote(w.within(time.Minute), a.config(second, second.operator()), archive.PromoteOptions{})
		if err == nil || !strings.Contains(err.Error(), chosen.ClusterID) {
			w.fail("a failover to the second standby: %v", err)
		}
		second.promote(a, archive.PromoteOptions{Force: true})
	})
}
