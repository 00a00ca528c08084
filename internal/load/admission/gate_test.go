package admission

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/seed"
)

const (
	// testBound is the bound of newGate, which has testCores.
	testBound = 120
	testCores = testBound * float64(Unit) / float64(leastSpan)
	third     = testBound / 3
)

func token(name string) Client { return Client{TokenID: name, TokenName: name} }

func newGate() *Gate { return New(func() Capacity { return Capacity{Cores: testCores} }) }

func enter(t *testing.T, g *Gate, name string, work float64) *Share {
	return enterWith(t, g, Request{Client: token(name), Work: work})
}

func enterWith(t *testing.T, g *Gate, r Request) *Share {
	r.Timeout = time.Hour
	s, _, err := g.Enter(t.Context(), &r)
	if err != nil {
		t.Errorf("%+v is refused: %v", r, err)
	}
	return s
}

// fill fills the bound with a request of each of three clients. end ends the first two.
func fill(t *testing.T, g *Gate, clients ...string) (end func(), last *Share) {
	first, second := enter(t, g, clients[0], third), enter(t, g, clients[1], third)
	return func() {
		first.End(third)
		second.End(third)
	}, enter(t, g, clients[2], third)
}

type started struct {
	label string
	*Share
}

// send sends a request that reports its start, and waits until it has arrived.
func send(t *testing.T, g *Gate, starts chan<- started, name, label string, work float64) {
	sendWith(t, g, starts, label, Request{Client: token(name), Work: work})
}

func sendWith(t *testing.T, g *Gate, starts chan<- started, label string, r Request) {
	go func() { starts <- started{label, enterWith(t, g, r)} }()
	synctest.Wait()
}

// endInTurn ends first and then each of n requests that start, and returns their labels.
func endInTurn(first *Share, starts <-chan started, n int) (order []string) {
	first.End(first.known)
	for range n {
		next := <-starts
		order = append(order, next.label)
		next.End(next.known)
	}
	return order
}

func checkEmpty(t *testing.T, g *Gate) {
	t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.work != 0 || g.waiting != 0 || len(g.running) > 0 || len(g.ready) > 0 || len(g.active) > 0 {
		t.Errorf("left: %d units, %d waiting, %d shares, %d ready and %d active clients", g.work, g.waiting, len(g.running), len(g.ready), len(g.active))
	}
	for id, c := range g.clients {
		if c.isActive() || c.queues.Len() > 0 || len(c.queueByKey) > 0 || c.queued != 0 {
			t.Errorf("%v has %d units running, and %d queues with %v units", id, c.running, c.queues.Len(), c.queued)
		}
	}
}

func TestClientWithLeastWorkGoesNextInItsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, starts := newGate(), make(chan started, 10)
		long, short := fill(t, g, "other", "flood", "b")
		for _, label := range []string{"flood 1", "flood 2", "a 1", "a 2", "b 1"} {
			send(t, g, starts, label[:len(label)-2], label, third)
		}
		if len(starts) > 0 {
			t.Fatalf("%s has started beyond the bound", (<-starts).label)
		}
		if got, want := endInTurn(short, starts, 5), []string{"b 1", "a 1", "a 2", "flood 1", "flood 2"}; !slices.Equal(got, want) {
			t.Errorf("started %q, want %q", got, want)
		}
		long()
		checkEmpty(t, g)
	})
}

func TestNamesAndKindsOfAClientTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, starts := newGate(), make(chan started, 10)
		long, short := fill(t, g, "app", "app", "app")
		for i, r := range []Request{{Name: "job"}, {Name: "job"}, {Name: "job"}, {Name: "job", Kind: Page}, {Name: "web"}, {Name: "web"}} {
			r.Client = token("app")
			r.Work = third
			sendWith(t, g, starts, fmt.Sprint(i), r)
		}
		if got, want := endInTurn(short, starts, 6), []string{"0", "3", "4", "1", "5", "2"}; !slices.Equal(got, want) {
			t.Errorf("started %q, want %q", got, want)
		}
		long()
		checkEmpty(t, g)
	})
}

// Two huge requests fill the bound. Another client still gets half of it at once, and again when one of its own requests ends.
func TestClientGetsAnEqualPartBesideHugeRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, huge, small := newGate(), make(chan started, 4), make(chan started, 20)
		for range cap(huge) {
			send(t, g, huge, "flood", "", 1e6)
		}
		for range cap(small) {
			send(t, g, small, "shop", "", smallShare)
		}
		const fitting = testBound / 2 / smallShare
		if len(huge) != 2 || len(small) != fitting {
			t.Errorf("%d huge requests and %d small ones have started, want 2 and %d", len(huge), len(small), fitting)
		}
		began := time.Now()
		for range cap(small) {
			(<-small).End(smallShare)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the other small ones have waited for %v", waited)
		}
		for range cap(huge) {
			(<-huge).End(1)
		}
		checkEmpty(t, g)
	})
}

func TestSmallRequestsRunInDeeperQueues(t *testing.T) {
	for work, want := range map[float64]int{1: testBound, 10: testBound / smallShare, 30: 4, 1000: 2} {
		synctest.Test(t, func(t *testing.T) {
			g, starts := newGate(), make(chan started, 2*testBound)
			for range cap(starts) {
				send(t, g, starts, "app", "", work)
			}
			if len(starts) != want {
				t.Errorf("%d requests of %v units run at once, want %d", len(starts), work, want)
			}
			for range cap(starts) {
				(<-starts).End(work)
			}
		})
	}
}

func TestTransactionsOfSomePartitionsRunInDeeperQueues(t *testing.T) {
	for work, want := range map[float64]int{10: testBound / smallShare, 40: testBound / 10, smallTxnWork + 1: 2} {
		synctest.Test(t, func(t *testing.T) {
			g, starts := newGate(), make(chan started, testBound)
			for range cap(starts) {
				sendWith(t, g, starts, "", Request{Client: token("app"), Kind: Txn, Work: work})
			}
			if len(starts) != want {
				t.Errorf("%d transactions of %v units run at once, want %d", len(starts), work, want)
			}
			for range cap(starts) {
				(<-starts).End(work)
			}
		})
	}
}

// runLoop has so many callers of a client send requests that each take a time, until ctx ends. It returns the work that has started.
func runLoop(ctx context.Context, g *Gate, r Request, callers int, work float64, takes time.Duration) (total *atomic.Int64, wait func()) {
	total = new(atomic.Int64)
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for ctx.Err() == nil {
				if s, _, err := g.Enter(ctx, &r); err == nil {
					total.Add(int64(work))
					time.Sleep(takes)
					s.End(work)
				}
			}
		})
	}
	return total, all.Wait
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Each request takes 10 ms and has a share of 20, so a bound of 120 allows 600 of them a second.
func TestBoundFollowsCoresAndCommits(t *testing.T) {
	const work = 20
	for name, c := range map[string]struct {
		capacity Capacity
		clients  int
		known    float64
		want     float64
	}{
		"one client":             {Capacity{Cores: testCores}, 1, work, 600},
		"two clients":            {Capacity{Cores: testCores}, 2, work, 600},
		"more cores":             {Capacity{Cores: 3 * testCores}, 2, work, 1800},
		"slow disks":             {Capacity{Cores: testCores, Fsync: leastSpan}, 2, work, 600 * (1 + spanCommits)},
		"distance":               {Capacity{Cores: testCores, RoundTrip: leastSpan}, 2, work, 600 * (1 + spanCommits)},
		"work that shows itself": {Capacity{Cores: testCores}, 2, 1, 600},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := New(func() Capacity { return c.capacity })
				ctx := within(t, 2*time.Second)
				var totals []*atomic.Int64
				for i := range c.clients {
					r := Request{Client: token(fmt.Sprint(i)), Work: c.known, Timeout: 2 * time.Second}
					total, wait := runLoop(ctx, g, r, 200*(i+1), work, 10*time.Millisecond)
					defer wait()
					totals = append(totals, total)
				}
				time.Sleep(time.Second)
				for _, total := range totals {
					total.Store(0)
				}
				time.Sleep(time.Second)
				for i, total := range totals {
					if got, want := float64(total.Load()), work*c.want/float64(c.clients); math.Abs(got/want-1) > 0.1 {
						t.Errorf("client %d has got %v units in a second, want %v", i, got, want)
					}
				}
			})
		})
	}
}

// Load makes round trips longer, but not all of them. Distance makes all longer.
func TestLoadDoesNotRaiseTheBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var distance, measured atomic.Int64
		g := New(func() Capacity {
			queues := time.Duration(measured.Add(1)-1) % 7 * 10 * time.Millisecond
			return Capacity{Cores: 1, RoundTrip: time.Duration(distance.Load()) + queues}
		})
		long := enter(t, g, "app", 1)
		defer long.End(1)
		spanAfter := func(d time.Duration) time.Duration {
			for range d / measureInterval {
				time.Sleep(measureInterval)
				enter(t, g, "app", 1).End(1)
			}
			return g.span
		}
		for range 60 {
			if got := spanAfter(time.Second); got != leastSpan {
				t.Fatalf("under load the span is %v", got)
			}
		}
		distance.Store(int64(100 * time.Millisecond))
		if got, want := spanAfter(2*roundTripPeriod+time.Second), leastSpan+spanCommits*100*time.Millisecond; got != want {
			t.Errorf("at a distance the span is %v, want %v", got, want)
		}
	})
}

// A flood has lengthened the round trip, and pauses.
func TestPauseOfAFloodDoesNotRaiseTheBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var roundTrip atomic.Int64
		g := New(func() Capacity { return Capacity{Cores: testCores, RoundTrip: time.Duration(roundTrip.Load())} })
		_, wait := runLoop(within(t, time.Second), g, Request{Client: token("flood"), Work: third, Timeout: time.Hour}, 10, third, time.Millisecond)
		wait()
		roundTrip.Store(int64(10 * time.Millisecond))
		time.Sleep(time.Second)
		enter(t, g, "flood", 1).End(1)
		if g.bound != testBound {
			t.Errorf("the bound is %d, want %d", g.bound, testBound)
		}
	})
}

func TestWaitingRequestsLoseTheirShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, starts := newGate(), make(chan started, 100)
		silent, reported := fill(t, g, "app", "app", "app")
		send(t, g, starts, "app", "next", third)
		reported.Release()
		if synctest.Wait(); len(starts) != 1 {
			t.Fatal("a released share has let no request start")
		}
		for range 20 {
			send(t, g, starts, "app", "stuck", third)
		}
		hold := leastSpan + holdWork*third*Unit
		time.Sleep(7*hold + time.Microsecond)
		if synctest.Wait(); len(starts) != 21 {
			t.Errorf("%d of 21 requests have started while none has ended", len(starts))
		}
		reported.End(third)
		silent()
		for range 21 {
			(<-starts).End(third)
		}
		checkEmpty(t, g)
	})
}

// Each request turns out to cost a second's allowance.
func TestFirstRequestsCountAsASecondOfTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 500
		g := newGate()
		g.SetLimit(token("reports"), limit)
		total, wait := runLoop(within(t, 900*time.Millisecond), g, Request{Client: token("reports"), Work: 1, Timeout: time.Hour}, 50, limit, 100*time.Millisecond)
		if wait(); total.Load() > 2*limit {
			t.Errorf("the first second has started %d units at a limit of %d", total.Load(), limit)
		}
	})
}

// Requests that wait for a lock do not end for long, but they cost little.
func TestReleasedRequestsGetTheirDepositBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		g.SetLimit(token("app"), 500)
		for range 50 {
			s := enter(t, g, "app", 1)
			defer s.End(1)
			if s.Release(); s.Waited() > 0 {
				t.Fatalf("a request has waited for %v", s.Waited())
			}
		}
	})
}

func TestRenewalsNeverWaitButCountTowardsTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		g.SetLimit(token("app"), 100)
		for range 30 {
			s := enterWith(t, g, Request{Client: token("app"), Kind: Renewal, Work: 10})
			if s.End(10); s.Waited() > 0 {
				t.Fatalf("a renewal has waited for %v", s.Waited())
			}
		}
		s := enter(t, g, "app", 1)
		if s.End(1); s.Waited().Round(100*time.Millisecond) != time.Second {
			t.Errorf("after renewals of three seconds' allowance, a request has waited for %v", s.Waited())
		}
	})
}

// The client has a limit of 100, and has just started a request of 600.
func TestAwaitAllowance(t *testing.T) {
	for _, c := range []struct {
		name                 string
		patience, liftAfter  time.Duration
		want                 time.Duration
		wantRefusalForALimit bool
	}{
		{"the debt is paid", time.Minute, time.Hour, 5 * time.Second, false},
		{"the limit is lifted", time.Minute, 1500 * time.Millisecond, 2 * time.Second, false},
		{"too little time", 4 * time.Second, time.Hour, refusalPause, true},
		{"no time", -time.Second, time.Hour, 0, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGate()
				g.SetLimit(token("job"), 100)
				enter(t, g, "job", 600).End(600)
				defer time.AfterFunc(c.liftAfter, func() { g.SetLimit(token("job"), 0) }).Stop()
				waited, err := g.AwaitAllowance(t.Context(), token("job"), c.patience)
				if _, refused := errors.AsType[*LimitError](err); waited.Round(time.Millisecond) != c.want || refused != c.wantRefusalForALimit {
					t.Errorf("got %v after %v", err, waited)
				}
			})
		})
	}
}

func TestEndingTwicePanics(t *testing.T) {
	s := enter(t, newGate(), "app", 1)
	s.End(1)
	defer func() {
		if recover() == nil {
			t.Error("the gate has not noticed")
		}
	}()
	s.End(1)
}

func TestLimitHoldsAndChanges(t *testing.T) {
	for _, work := range []float64{1, 70, 2500} { // the last is more than a second allows
		synctest.Test(t, func(t *testing.T) {
			g, id := newGate(), token("reports")
			total, wait := runLoop(within(t, 151*time.Second), g, Request{Client: id, Work: 1, Timeout: 5 * time.Second}, 1+int(500/work), work, time.Millisecond)
			defer wait()
			for _, limit := range []int64{1000, 300, 2000} {
				g.SetLimit(id, limit)
				time.Sleep(10 * time.Second)
				total.Store(0)
				time.Sleep(40 * time.Second)
				if got := float64(total.Load()) / 40; math.Abs(got/float64(limit)-1) > 0.05+work/40/float64(limit) {
					t.Errorf("requests of %v units: %v a second with a limit of %d", work, got, limit)
				}
			}
		})
	}
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id := newGate(), token("reports")
		g.SetLimit(id, 100)
		enter(t, g, "reports", 1100).End(1100) // the next one may start in 10 s
		_, waited, err := g.Enter(t.Context(), &Request{Client: id, Work: 1, Timeout: 5 * time.Second})
		if limit, ok := errors.AsType[*LimitError](err); !ok || limit.Limit != 100 || waited != refusalPause {
			t.Errorf("over the limit: %v after %v", err, waited)
		}
		time.AfterFunc(time.Second, func() { g.SetLimit(id, 0) })
		s, waited, err := g.Enter(t.Context(), &Request{Client: id, Work: 1e6, Timeout: time.Minute})
		if err != nil || waited != time.Second {
			t.Fatalf("while the limit is removed: %v after %v", err, waited)
		}
		other := enter(t, g, "reports", 1e6)
		if _, waited, err = g.Enter(t.Context(), &Request{Client: id, Work: 1, Timeout: 2 * time.Second}); !errors.Is(err, ErrOverloaded) || waited != time.Second {
			t.Errorf("over the bound: %v after %v", err, waited)
		}
		s.End(1)
		other.End(1)
		checkEmpty(t, g)
		if a := g.accounts["reports"]; a.limited != 1 || a.overloaded != 1 || a.waits != 3 || a.waited != 3*time.Second || a.work != 1102 {
			t.Errorf("the account is %+v", *a)
		}
	})
}

// The client has allowance, and waits for room. But its limit could not admit the second request in time even on an idle node.
func TestRefusalAtABusyNodeNamesTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id, starts := newGate(), token("reports"), make(chan started, 1)
		g.SetLimit(id, 100)
		first, second := enter(t, g, "import", 1e6), enter(t, g, "shop", 1e6)
		send(t, g, starts, "reports", "large", 1e6)
		_, _, err := g.Enter(t.Context(), &Request{Client: id, Work: 1, Timeout: 5 * time.Second})
		if _, ok := errors.AsType[*LimitError](err); !ok || len(starts) > 0 {
			t.Errorf("after %d starts: %v", len(starts), err)
		}
		second.End(1)
		endInTurn(first, starts, 1)
		checkEmpty(t, g)
	})
}

// Both requests give up after 1.0005 s: between the return of the allowance and the timer that would start them.
func TestRefusalsAtAnIdleNodeNameTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		g.SetLimit(token("reports"), 10_000)
		enter(t, g, "reports", 20_000).End(20_000)
		var callers sync.WaitGroup
		for range 2 {
			callers.Go(func() {
				_, _, err := g.Enter(t.Context(), &Request{Client: token("reports"), Work: 1, Timeout: 2001 * time.Millisecond})
				if _, ok := errors.AsType[*LimitError](err); !ok {
					t.Errorf("the error is %v", err)
				}
			})
		}
		callers.Wait()
	})
}

func TestSaturationNamesTheFloodUntilItHasALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ctx := newGate(), within(t, 9*time.Second)
		for name, callers := range map[string]int{"flood": 100, "shop": 2} {
			_, wait := runLoop(ctx, g, Request{Client: token(name), Work: 10, Timeout: 2 * time.Second}, callers, 10, 10*time.Millisecond)
			defer wait()
		}
		time.Sleep(time.Second)
		if s := g.Saturation(); s != nil {
			t.Errorf("after a second: %+v", s)
		}
		time.Sleep(2 * time.Second)
		if s := g.Saturation(); s == nil || s.Client != token("flood") || s.Work < 20_000 || s.Work > 36_000 {
			t.Errorf("during the flood: %+v", s)
		}
		g.SetLimit(token("flood"), 1000)
		time.Sleep(3 * time.Second)
		if s := g.Saturation(); s != nil {
			t.Errorf("with a limit: %+v", s)
		}
	})
}

func TestClientsAndLabelsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		for i := range 5 * maxIdleClients {
			id := Client{Host: "192.0.2.1", Alias: fmt.Sprint(i)}
			if i%100 == 0 {
				id = token(fmt.Sprint(i))
			}
			s, _, _ := g.Enter(t.Context(), &Request{Client: id, Work: 1})
			s.End(1)
			time.Sleep(time.Millisecond)
		}
		if len(g.clients) > 2*maxIdleClients || len(g.accounts) > maxAccounts+2 {
			t.Errorf("the gate keeps %d clients and %d accounts", len(g.clients), len(g.accounts))
		}
	})
}

// Requests of any size start, wait, are canceled and end at random, while limits change. Those with enough time all start.
func TestRandomRequestsLeakNothing(t *testing.T) {
	for s := range seed.Series(t, 30) {
		synctest.Test(t, func(t *testing.T) {
			g := newGate()
			var all sync.WaitGroup
			for caller := range 40 {
				rng := seed.New(s, fmt.Sprint(caller))
				pause := func() time.Duration { return time.Duration(rng.IntN(1 << rng.IntN(26))) }
				all.Go(func() {
					for range 30 {
						r := Request{Client: token(fmt.Sprint(rng.IntN(5))), Kind: Kind(rng.IntN(int(kinds))), Work: float64(int(1) << rng.IntN(12))}
						if rng.IntN(20) == 0 {
							g.SetLimit(r.Client, int64(rng.IntN(3))*5000)
						}
						r.Name = fmt.Sprint(rng.IntN(3))
						ctx, patient := t.Context(), rng.IntN(2) == 0
						if r.Timeout = time.Hour; !patient {
							ctx, r.Timeout = within(t, pause()), pause()
						}
						share, _, err := g.Enter(ctx, &r)
						if err != nil {
							if patient {
								t.Errorf("seed %d: %+v is refused: %v", s, r, err)
							}
							continue
						}
						for range rng.IntN(3) {
							time.Sleep(pause())
							share.Release()
						}
						time.Sleep(pause())
						share.End(r.Work * 2 * rng.Float64())
						share.Release()
					}
				})
			}
			all.Wait()
			checkEmpty(t, g)
		})
	}
}

func BenchmarkEnter(b *testing.B) {
	g := newGate()
	r := Request{Client: Client{Host: "192.0.2.1"}, Work: 2}
	for b.Loop() {
		s, _, _ := g.Enter(b.Context(), &r)
		s.End(2)
	}
}
