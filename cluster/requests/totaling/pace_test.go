package totaling

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// In virtual time a sleep stands for work, so the shares are exact.
func TestTotalsTogetherUseAThirdOfACoreAtMost(t *testing.T) {
	const slices = 100
	for _, running := range []int{1, MaxRunning} {
		for _, idle := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				p, start := pacer{idle: func() bool { return idle }}, time.Now()
				var all sync.WaitGroup
				for range running {
					all.Go(func() {
						for range slices {
							began := time.Now()
							time.Sleep(sliceTime)
							p.rest(t.Context(), began)
						}
					})
				}
				all.Wait()
				cores := float64(time.Duration(running)*slices*sliceTime) / float64(time.Since(start))
				if idle && cores != float64(running) || !idle && (cores > 1.0/3 || cores < 1.0/16) {
					t.Errorf("%d totals use %.2f cores; idle: %t", running, cores, idle)
				}
			})
		}
	}
}
