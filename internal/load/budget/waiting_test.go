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
)

// One claim fits at a time, and keeps its memory for a second. So the last of 20 would wait for 19 s.
func TestClaimsWaitWhileTheQueueMovesAndTheirTimeLasts(t *testing.T) {
	for timeout, want := range map[time.Duration]int64{time.Minute: 20, 10 * time.Second: 8} {
		inPool(t, func(t *testing.T, p *budget.Pool) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			var wg sync.WaitGroup
			var served atomic.Int64
			for range 20 {
				wg.Go(func() {
					c := &budget.Claim{Pool: p}
					defer c.Release()
					if c.Wait(ctx, 10*mib) == nil {
						<-time.After(time.Second)
						served.Add(1)
					}
				})
			}
			if wg.Wait(); served.Load() != want || ctx.Err() != nil {
				t.Errorf("with %v, %d were served, want %d; their context: %v", timeout, served.Load(), want, ctx.Err())
			}
		})
	}
}

// Modest claims that overtake a large one do not move its queue.
func TestOvertakersDoNotProlongAWait(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		defer holding(t, p, 14*mib).Release()
		refused, began := make(chan error), time.Now()
		go func() { refused <- (&budget.Claim{Pool: p}).Wait(t.Context(), mib) }()
		synctest.Wait()
		defer flood(t, p, 20, 256<<10)()
		if err := <-refused; !errors.Is(err, budget.ErrExhausted) || time.Since(began) != budget.MaxStall {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestAHolderWaitsForItsOwnShare(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		slow, other := p.Share(), p.Share()
		slow.Add(100 * mib)
		defer slow.Add(-100 * mib)
		c := &budget.Claim{Pool: slow}
		defer c.Release()
		if err := c.Run(t.Context(), func() error { return c.Take(mib) }); !errors.Is(err, budget.ErrExhausted) || p.Used() != 4*mib {
			t.Errorf("the holder gets %v, and has %d bytes of the pool", err, p.Used())
		}
		large := &budget.Claim{Pool: other}
		defer large.Release()
		if err := large.Take(10 * mib); err != nil || p.Used() != 14*mib {
			t.Errorf("a claim that exceeds its free share gets %v; %d bytes of the pool are in use", err, p.Used())
		}
		third := p.Share()
		if err := (&budget.Claim{Pool: third}).Wait(t.Context(), mib); !errors.Is(err, budget.ErrExhausted) || third.Used() != 0 {
			t.Errorf("a free share of a full pool gives %v, and has %d bytes in use", err, third.Used())
		}
	})
}

func always() bool { return true }

func TestPace(t *testing.T) {
	for name, c := range map[string]struct {
		pieces   int // of 1 MiB, then nothing
		interval time.Duration
		want     time.Duration // until the eviction
	}{
		"sends nothing":             {0, 0, time.Second},
		"keeps the rate for a time": {30, 900 * time.Millisecond, 27*time.Second + 4*time.Second},
		"is fast, and then stalls":  {40, 0, 4 * time.Second},
		"has half the rate":         {30, 1900 * time.Millisecond, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inPool(t, func(t *testing.T, p *budget.Pool) {
				defer holding(t, p, 16*mib).Release()
				evicted, began := make(chan time.Duration, 1), time.Now()
				pace := p.Pace(always, func() { evicted <- time.Since(began) })
				for range c.pieces {
					<-time.After(c.interval)
					synctest.Wait() // for a check at the same instant
					pace.Allow(mib)
				}
				if got := <-evicted; got != c.want || !pace.Stop() {
					t.Errorf("evicted after %v, want %v", got, c.want)
				}
			})
		})
	}
}

// The node is busy for a minute. The client then still has its lead, and has gained none.
func TestPaceCountsOnlyWaitsForTheClient(t *testing.T) {
	const busy = time.Minute
	for name, waits := range map[string]func(began time.Time) bool{
		"the socket is ready": func(began time.Time) bool { return time.Since(began) > busy },
		"a check is late": func(began time.Time) bool {
			time.Sleep(busy + 100*time.Millisecond - time.Since(began))
			return true
		},
	} {
		inPool(t, func(t *testing.T, p *budget.Pool) {
			defer holding(t, p, 16*mib).Release()
			evicted, began := make(chan time.Duration, 1), time.Now()
			defer p.Pace(func() bool { return waits(began) }, func() { evicted <- time.Since(began) }).Stop()
			if got := <-evicted; got != busy+time.Second {
				t.Errorf("%s: evicted after %v", name, got)
			}
		})
	}
}

func TestQueueOfAShareIsBounded(t *testing.T) {
	inPool(t, func(t *testing.T, p *budget.Pool) {
		share := p.Share()
		defer holding(t, share, share.Size()).Release()
		var wg sync.WaitGroup
		for range 600 {
			wg.Go(func() { _ = (&budget.Claim{Pool: share}).Wait(t.Context(), mib) })
		}
		if synctest.Wait(); p.Stats() != (budget.Stats{Waits: 512, Refused: 88}) {
			t.Errorf("%+v", p.Stats())
		}
		wg.Wait()
	})
}
