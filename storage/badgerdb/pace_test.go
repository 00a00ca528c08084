package badgerdb

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRestAfter(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		worked time.Duration
		debt   int64
		want   time.Duration
	}{{ms, 0, 8 * ms}, {ms, 96 << 20, 4 * ms}, {ms, 192 << 20, 0}, {ms, 1 << 40, 0}, {time.Second, 0, 40 * ms}} {
		if got := restAfter(c.worked, c.debt); got != c.want {
			t.Errorf("after %v with a debt of %d: %v, want %v", c.worked, c.debt, got, c.want)
		}
	}
}

// A commit waits for merges only if they are far behind, and only while they run.
func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPacer()
		// commit starts one with a debt of 96 MiB, and returns a function that reports whether it waits.
		commit := func() (waits func() bool) {
			var done atomic.Bool
			go func() {
				p.throttle(8<<20, 2)
				done.Store(true)
			}()
			return func() bool {
				synctest.Wait()
				return !done.Load()
			}
		}
		for range 3 {
			if commit()() {
				t.Fatal("a commit waits although nothing is merged")
			}
		}
		p.begin()
		for range 2 {
			if commit()() {
				t.Fatal("a commit waits below maxDebt")
			}
		}
		waits := commit()
		if !waits() {
			t.Fatal("a commit goes on beyond maxDebt")
		}
		must(t, p.advance(31<<20))
		early := !waits()
		must(t, p.advance(1<<20))
		if late := waits(); early || late {
			t.Errorf("a commit goes on too early: %t, too late: %t", early, late)
		}
		waits = commit()
		before := waits()
		if p.idle(); !before || waits() {
			t.Errorf("a commit waits during merges: %t, after them: %t", before, waits())
		}
	})
}

// The debt of background work pauses that work, and no commit. Merges pay it last.
func TestBackgroundDebtStallsNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // which fails if a commit waits
		p := newPacer()
		p.begin()
		p.prepay(21<<20, 2) // 252 MiB of debt
		if p.behind() {
			t.Fatal("background work pauses below maxDebt")
		}
		p.prepay(1<<20, 2)
		if !p.behind() {
			t.Fatal("background work goes on beyond maxDebt")
		}
		p.throttle(22<<20, 2) // what was prepaid
		p.throttle(21<<20, 2)
		must(t, p.advance(252<<20))
		p.throttle(21<<20, 2)
		must(t, p.advance(259<<20))
		early := !p.behind()
		must(t, p.advance(1<<20))
		if late := p.behind(); early || late {
			t.Errorf("background work goes on too early: %t, too late: %t", early, late)
		}
	})
}

func TestUnthrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // which fails if a commit waits for ever
		p := newPacer()
		p.begin()
		committed := make(chan struct{})
		go func() {
			p.throttle(8<<20, 100)
			close(committed)
		}()
		synctest.Wait()
		end := p.unthrottle()
		<-committed
		p.throttle(8<<20, 100)
		end()
		must(t, p.advance(12<<20))
		p.throttle(1<<20, 2) // waits only for its own debt
	})
}
