package admission

import (
	"testing"
	"testing/synctest"
	"time"
)

// Writers that have waited for the same thing go on in step, and each of their bursts fills the bound for a moment.
func TestBurstsSaturateOnlyIfTheyFillMuchOfTheTime(t *testing.T) {
	const period = 125 * time.Millisecond
	for burst, want := range map[time.Duration]bool{5 * time.Millisecond: false, 100 * time.Millisecond: true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGate()
			for start := time.Now(); time.Since(start) < 10*time.Second; time.Sleep(period - burst) {
				end, last := fill(t, g, "bursts", "bursts", "bursts")
				for range burst / time.Millisecond { // a long request would lose its share
					time.Sleep(time.Millisecond)
					last.End(third)
					end()
					end, last = fill(t, g, "bursts", "bursts", "bursts")
				}
				last.End(third)
				end()
				if got := g.Saturation() != nil; got != want && time.Since(start) > 3*time.Second {
					t.Fatalf("with bursts of %v in each %v, the node counts as saturated: %v", burst, period, got)
				}
			}
		})
	}
}
