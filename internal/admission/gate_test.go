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

// testBound is the bound of newGate while several clients are active.
const testBound = 100

func instant() time.Duration { return 0 }

func token(name string) Client { return Client{TokenID: name, TokenName: name} }

// newGate returns a Gate on which no client is alone for the next 10 s.
func newGate(t *testing.T) *Gate {
	g := New(testBound*float64(Unit)/float64(leastSpan), instant)
	for _, name := range []string{"first", "second"} {
		enter(t, g, name, 1).End(1)
	}
	return g
}

func enter(t *testing.T, g *Gate, name string, work float64) *Share {
	s, _, err := g.Enter(t.Context(), &Request{Client: token(name), Work: work, Timeout: time.Hour})
	if err != nil {
		t.Errorf("%s is refused: %v", name, err)
	}
	return s
}

type started struct {
	label string
	*Share
}

// queue sends a request that reports its start, and waits until it has arrived.
func queue(t *testing.T, g *Gate, starts chan<- started, name, label string, work float64) {
	go func() { starts <- started{label, enter(t, g, name, work)} }()
	synctest.Wait()
}

func checkEmpty(t *testing.T, g *Gate) {
	t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.main != 0 || g.express != 0 || len(g.running) > 0 || len(g.ready) > 0 {
		t.Errorf("left: %d and %d units, %d shares, %d ready clients", g.main, g.express, len(g.running), len(g.ready))
	}
	for id, c := range g.clients {
		if c.running != 0 || c.queue.Len() > 0 || c.queued != 0 {
			t.Errorf("%v has %d units running, and %d requests with %v units queued", id, c.running, c.queue.Len(), c.queued)
		}
	}
}

func TestClientWithLeastWorkGoesNextInItsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, starts := newGate(t), make(chan started, 10)
		long, short := enter(t, g, "flood", 50), enter(t, g, "flood", 50)
		for _, label := range []string{"flood 1", "flood 2", "a 1", "a 2", "b 1"} {
			queue(t, g, starts, label[:len(label)-2], label, 50)
		}
		if len(starts) > 0 {
			t.Fatalf("%s has started beyond the bound", (<-starts).label)
		}
		var order []string
		for range 5 {
			short.End(50)
			next := <-starts
			order, short = append(order, next.label), next.Share
		}
		if want := []string{"a 1", "b 1", "a 2", "flood 1", "flood 2"}; !slices.Equal(order, want) {
			t.Errorf("started %q, want %q", order, want)
		}
		short.End(50)
		long.End(50)
		checkEmpty(t, g)
	})
}

func TestSmallRequestPassesHugeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, starts := newGate(t), make(chan started, 10)
		for range 3 {
			queue(t, g, starts, "flood", "huge", 1e6)
		}
		queue(t, g, starts, "shop", "small", 10)
		if len(starts) != 3 {
			t.Fatalf("%d requests have started, want two huge ones and the small one", len(starts))
		}
		for range 4 {
			(<-starts).End(1)
		}
		checkEmpty(t, g)
	})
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

// Each request takes 10 ms, so a bound of 100 allows 10,000 units a second.
func TestBoundFollowsCommitsAndCompany(t *testing.T) {
	for name, c := range map[string]struct {
		commit  time.Duration
		clients int
		known   float64
		want    float64
	}{
		"two clients":            {clients: 2, known: 10, want: 10_000},
		"alone":                  {clients: 1, known: 10, want: 10_000 * float64(1+aloneSpan/leastSpan)},
		"slow commits":           {commit: leastSpan, clients: 2, known: 10, want: 10_000 * (1 + spanCommits)},
		"work that shows itself": {clients: 2, known: 1, want: 10_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := New(testBound*float64(Unit)/float64(leastSpan), func() time.Duration { return c.commit })
				ctx := within(t, 2*time.Second)
				var totals []*atomic.Int64
				for i := range c.clients {
					r := Request{Client: token(fmt.Sprint(i)), Work: c.known, Timeout: 2 * time.Second}
					total, wait := runLoop(ctx, g, r, 200*(i+1), 10, 10*time.Millisecond)
					defer wait()
					totals = append(totals, total)
				}
				time.Sleep(time.Second)
				for _, total := range totals {
					total.Store(0)
				}
				time.Sleep(time.Second)
				for i, total := range totals {
					if got, want := float64(total.Load()), c.want/float64(c.clients); math.Abs(got/want-1) > 0.1 {
						t.Errorf("client %d has got %v units in a second, want %v", i, got, want)
					}
				}
			})
		})
	}
}

// Load makes commits longer, but not all of them. Distance makes all longer.
func TestLoadDoesNotRaiseTheBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var distance, measured atomic.Int64
		g := New(1, func() time.Duration {
			queues := time.Duration(measured.Add(1)-1) % 10 * 10 * time.Millisecond
			return time.Duration(distance.Load()) + queues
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
		if got, want := spanAfter(2*commitPeriod+time.Second), leastSpan+spanCommits*100*time.Millisecond; got != want {
			t.Errorf("at a distance the span is %v, want %v", got, want)
		}
	})
}

func TestWaitingRequestsLoseTheirShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, starts := newGate(t), make(chan started, 100)
		reported, silent := enter(t, g, "app", largeWork-1), enter(t, g, "app", 50)
		rest := enter(t, g, "app", 50-(largeWork-1))
		queue(t, g, starts, "app", "next", 50)
		reported.Release()
		rest.Release()
		if synctest.Wait(); len(starts) != 1 {
			t.Fatal("a released share has let no request start")
		}
		for range 20 {
			queue(t, g, starts, "app", "stuck", 50)
		}
		hold := leastSpan + holdWork*50*Unit
		time.Sleep(10*hold + time.Microsecond)
		if synctest.Wait(); len(starts) != 21 {
			t.Errorf("%d of 21 requests have started while none has ended", len(starts))
		}
		reported.End(largeWork - 1)
		rest.End(50 - (largeWork - 1))
		silent.End(50)
		for range 21 {
			(<-starts).End(50)
		}
		checkEmpty(t, g)
	})
}

func TestLimitHoldsAndChanges(t *testing.T) {
	for _, work := range []float64{1, 70, 2500} { // the last is more than a second allows
		synctest.Test(t, func(t *testing.T) {
			g, id := newGate(t), token("reports")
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
		g, id := newGate(t), token("reports")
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

func TestSaturationNamesTheFloodUntilItHasALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ctx := newGate(t), within(t, 9*time.Second)
		for name, callers := range map[string]int{"flood": 100, "shop": 2} {
			_, wait := runLoop(ctx, g, Request{Client: token(name), Work: 10, Timeout: 2 * time.Second}, callers, 10, 10*time.Millisecond)
			defer wait()
		}
		time.Sleep(time.Second)
		if s := g.Saturation(); s != nil {
			t.Errorf("after a second: %+v", s)
		}
		time.Sleep(2 * time.Second)
		if s := g.Saturation(); s == nil || s.Client != token("flood") || s.Work < 5000 || s.Work > 12_000 {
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
		g := newGate(t)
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
			g := newGate(t)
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
	g := New(2, instant)
	r := Request{Client: Client{Host: "192.0.2.1"}, Work: 2}
	for b.Loop() {
		s, _, _ := g.Enter(b.Context(), &r)
		s.End(2)
	}
}

func TestLargeRequestsThatWaitKeepTheirSharesUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, starts := newGate(t), make(chan started, 1)
		first, second := enter(t, g, "flood", testBound/2), enter(t, g, "flood", testBound/2)
		queue(t, g, starts, "flood", "third", testBound/2)
		first.Release()
		second.Release()
		third := <-starts
		if want := leastSpan + holdWork*testBound/2*Unit; third.Waited() != want {
			t.Errorf("the third request has waited for %v, want %v", third.Waited(), want)
		}
		for _, s := range []*Share{first, second, third.Share} {
			s.End(testBound / 2)
		}
		checkEmpty(t, g)
	})
}
