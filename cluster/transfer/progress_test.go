package transfer

import (
	"testing"
	"testing/synctest"
	"time"
)

// The time that a piece takes to arrive is part of its pause.
func TestPaceCountsTheTimeOfTheTransfer(t *testing.T) {
	p, r, now := progress{rate: 1 << 20}, &running{}, time.Now()
	now = now.Add(p.pace(r, 1<<20, now) + 300*time.Millisecond)
	if pause := p.pace(r, 1<<20, now); pause != 700*time.Millisecond {
		t.Errorf("1 MiB that took 300 ms waits for %v", pause)
	}
}

// TestPaceIsShared shows that two snapshots together keep to the rate, and that time without a snapshot is not saved up.
func TestPaceIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := progress{rate: 1 << 20}
		begun := time.Now()
		done := make(chan struct{})
		for range 2 {
			go func() {
				r := p.begin(1)
				defer p.end(r)
				for range 4 {
					if err := p.add(t.Context(), r, 1<<19); err != nil {
						t.Error(err)
					}
				}
				done <- struct{}{}
			}()
		}
		<-done
		<-done
		if took := time.Since(begun); took != 4*time.Second {
			t.Errorf("4 MiB at 1 MiB/s took %v", took)
		}
		time.Sleep(time.Minute)
		if pause := p.pace(&running{}, 1<<20, time.Now()); pause != time.Second {
			t.Errorf("after a pause, 1 MiB waits for %v", pause)
		}
	})
}
