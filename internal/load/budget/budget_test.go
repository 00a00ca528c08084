package budget_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/seed"
)

const mib = 1 << 20

// inPool runs a test in virtual time with a pool of 16 MiB, 14 of them for large claims. All must be given back in the end.
func inPool(t *testing.T, test func(t *testing.T, p *budget.Pool)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := budget.NewPool(16 * mib)
		if test(t, p); p.Used() != 0 {
			t.Errorf("%d bytes were not given back", p.Used())
		}
	})
}

func holding(t *testing.T, p *budget.Pool, n int64) *budget.Claim {
	t.Helper()
	c := &budget.Claim{Pool: p}
	if err := c.Wait(t.Context(), n); err != nil {
		t.Error(err)
	}
	return c
}

func TestLargeClaimsWaitAndSmallOnesGoOn(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		full, began := holding(t, p, 14*mib), time.Now()
		defer full.Release()
		refused := make(chan error)
		go func() { refused <- (&budget.Claim{Pool: p}).Wait(t.Context(), mib) }()
		synctest.Wait()
		if holding(t, p, budget.Small); p.Used() != 14*mib {
			t.Error("a small claim has touched the pool")
		}
		if holding(t, p, 100<<10).Release(); time.Since(began) != 0 {
			t.Error("a modest claim has waited")
		}
		if err := <-refused; !errors.Is(err, budget.ErrExhausted) || time.Since(began) != budget.MaxStall {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		time.AfterFunc(time.Second, full.Release)
		holding(t, p, mib).Release()
		if want := (budget.Stats{Waits: 2, Refused: 1}); p.Stats() != want {
			t.Errorf("%+v, want %+v", p.Stats(), want)
		}
	})
}

// Later claims that would fit do not starve a large one, and go on when it gives up.
func TestOrderOfArrival(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		defer holding(t, p, 8*mib).Release()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go func() { _ = (&budget.Claim{Pool: p}).Wait(ctx, 8*mib) }()
		synctest.Wait()
		began := time.Now()
		if holding(t, p, mib).Release(); time.Since(began) != 750*time.Millisecond { // it leaves a quarter of its time
			t.Errorf("served after %v", time.Since(began))
		}
	})
}

func TestSecondTakesDoNotDeadlock(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		var wg sync.WaitGroup
		for _, c := range []*budget.Claim{holding(t, p, 7*mib), holding(t, p, 7*mib)} {
			wg.Go(func() {
				defer c.Release()
				if err := c.Wait(t.Context(), 4*mib); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	})
}

func TestBeyondThePool(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		holding(t, p, 20*mib).Release() // it has the pool to itself
		c := &budget.Claim{Pool: p}
		if err := c.Take(17 * mib); !errors.Is(err, budget.ErrTooLarge) {
			t.Errorf("Take: %v", err)
		}
		if c.Set(17 * mib); !c.Overdrawn() {
			t.Error("Set has not overdrawn the pool")
		}
		c.Release()
	})
}

// Reads that learn their size on the way all get their turn, and never hold more than the pool together.
func TestRun(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		var wg sync.WaitGroup
		var allocated atomic.Int64
		rng := seed.Rand(t)
		for range 50 {
			values := 1 + rng.IntN(8)
			wg.Go(func() {
				ctx := budget.NewContext(t.Context(), p)
				defer ctx.Claim.Release()
				err := ctx.Claim.Run(ctx, func() error {
					for range values {
						if err := budget.Of(ctx).Take(mib); err != nil {
							return err
						}
						if allocated.Add(mib) > p.Size() {
							t.Errorf("%d bytes are allocated", allocated.Load())
						}
						defer allocated.Add(-mib)
						<-time.After(time.Millisecond)
					}
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	})
}

func TestRunDoesNotRepeatAWait(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		defer holding(t, p, 14*mib).Release()
		c, began := &budget.Claim{Pool: p}, time.Now()
		err := c.Run(t.Context(), func() error { return c.Wait(t.Context(), mib) })
		if !errors.Is(err, budget.ErrExhausted) || time.Since(began) != budget.MaxStall {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestSlowClientsAreEvictedOnlyForOthers(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		slow := holding(t, p, 14*mib)
		stop := p.EvictIfSlow(14*mib, always, slow.Release)
		if <-time.After(time.Hour); p.Used() == 0 {
			t.Fatal("evicted though nobody waited")
		}
		holding(t, p, mib).Release()
		if !stop() || p.Stats().Evicted != 1 {
			t.Errorf("no eviction was reported: %+v", p.Stats())
		}
	})
}

func TestSharesLeaveRoom(t *testing.T) {
	for _, bytes := range []int64{budget.MinBytes, 2 << 30, 1 << 40} {
		b := budget.New(bytes)
		sum := b.Clients.Size() + b.Peers.Size() + b.Watches.Size() + b.Views.Size() + int64(b.TxnBytes) + 3*int64(b.QueueBytes)
		if sum > bytes/5*3 || b.QueueBytes < 16*mib || b.Peers.Size() < 24*mib { // the largest entry, and the largest read of a partition
			t.Errorf("%d bytes: shares of %d: %+v", bytes, sum, b)
		}
	}
}

// flood has so many clients take n bytes for 50 ms, again and again, until stop is called. stop returns how often they got them.
func flood(t *testing.T, p *budget.Pool, clients int, n int64) (stop func() (served int64)) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var served atomic.Int64
	for i := range clients {
		wg.Go(func() {
			<-time.After(time.Duration(i) * time.Microsecond)
			for ctx.Err() == nil {
				if c := (&budget.Claim{Pool: p}); c.Wait(ctx, n) == nil {
					<-time.After(50 * time.Millisecond)
					served.Add(1)
					c.Release()
				}
			}
		})
	}
	<-time.After(10 * time.Millisecond)
	return func() int64 {
		n := served.Load()
		cancel()
		wg.Wait()
		return n
	}
}

func TestModestClaimsDoNotStarveALargeOne(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		defer flood(t, p, 60, 256<<10)()
		holding(t, p, 4*mib).Release()
	})
}

// A modest claim that finds the reserve in use waits for the reserve, and not for the large claims before it.
func TestLargeClaimsDoNotStarveAModestOne(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		defer holding(t, p, 14*mib).Release()
		defer flood(t, p, 10, 4*mib)()
		for range 8 {
			time.AfterFunc(time.Millisecond, holding(t, p, 256<<10).Release)
		}
		began := time.Now()
		if holding(t, p, 256<<10).Release(); time.Since(began) != time.Millisecond {
			t.Errorf("served after %v", time.Since(began))
		}
		<-time.After(time.Millisecond)
	})
}

// Claims that wait cost the others nothing.
func TestOverloadKeepsThroughput(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		served := func(clients int) int64 {
			stop := flood(t, p, clients, 4*mib)
			<-time.After(5 * time.Second)
			return stop()
		}
		if few, many := served(3), served(2500); many != few || p.Stats().Waits < 2500-3 {
			t.Errorf("%d claims of 2500 clients were served, and %d of 3: %+v", many, few, p.Stats())
		}
	})
}

// Parts of a read run in parallel, so one can get its memory after another one has got none.
func TestRunRepeatsAfterAnyFailedTake(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		full, c := holding(t, p, 14*mib), &budget.Claim{Pool: p}
		defer c.Release()
		err := c.Run(t.Context(), func() error {
			first := c.Take(mib)
			full.Release()
			return errors.Join(first, c.Take(mib))
		})
		if err != nil {
			t.Error(err)
		}
	})
}
