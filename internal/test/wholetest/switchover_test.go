//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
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
			w.pass(a.Interval * 3 / 4) // so that the archive lacks some payments

			began := time.Now()
			suspension, err := from.operator().Suspend(w.within(time.Minute))
			w.must(err)
			to.promote(a, archive.PromoteOptions{Planned: suspension.ID})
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
	group := client.Group{Journals: "ledger/", Positions: "counter/at/", Takeover: 3 * time.Second, OnProblem: func(p client.JournalProblem) {
		w.fail("the consumer group: %+v", p)
	}}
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
		suspension, err := w.operator().Suspend(w.within(time.Minute))
		w.must(err)
		standby.promote(a, archive.PromoteOptions{Planned: suspension.ID})
		if w.event("the switchover has taken %v", time.Since(began)); time.Since(began) > 5*time.Second {
			w.fail("that is too long")
		}
	})
}
