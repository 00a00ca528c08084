package leaders_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
)

func times(n int, d time.Duration) []time.Duration { return slices.Repeat([]time.Duration{d}, n) }

func TestFsyncFigures(t *testing.T) {
	const stall = 8 * time.Second
	for name, c := range map[string]struct {
		seconds      []time.Duration // the fsync of each, 0 for none
		median, high time.Duration
	}{
		"too few":      {times(4, 400*ms), 0, 0},
		"slow":         {times(5, 400*ms), 400 * ms, 400 * ms},
		"turning slow": {slices.Concat(times(20, ms), times(4, 400*ms)), ms, 400 * ms},
		"turned slow":  {slices.Concat(times(20, ms), times(5, 400*ms)), 400 * ms, 400 * ms},
		"one stall":    {slices.Concat(times(2, ms), times(1, stall)), ms, stall},
		"two stalls":   {slices.Concat(times(20, ms), times(2, stall)), stall, stall},
		"idle since":   {slices.Concat(times(20, 400*ms), times(30, 0)), 0, 0},
	} {
		var m leaders.Meter
		var f leaders.Figures
		for i, d := range c.seconds {
			if d > 0 {
				m.Fsync(d)
			}
			f = m.EndSecond(time.Duration(i)*time.Second, 0)
		}
		if f.Fsync != c.median || f.FsyncHigh != c.high {
			t.Errorf("%s: %v and %v, want %v and %v", name, f.Fsync, f.FsyncHigh, c.median, c.high)
		}
	}
}

func TestLateProbes(t *testing.T) {
	for name, c := range map[string]struct {
		probes []time.Duration // a second apart, 0 for a lost one
		late   int
	}{
		"jitter":            {[]time.Duration{ms, 100 * ms, 140 * ms}, 0},
		"a distant node":    {times(200, 300*ms), 0},
		"it has moved away": {slices.Concat(times(10, ms), times(170, 300*ms)), 0},
		"retransmissions":   {[]time.Duration{ms, 201 * ms, ms, 601 * ms}, 2},
		"a pause":           {[]time.Duration{ms, 4 * time.Second}, 3},
		"a lost probe":      {[]time.Duration{ms, 0}, 3},
		"long ago":          {slices.Concat([]time.Duration{ms, 0}, times(leaders.Probes, ms)), 0},
	} {
		var m leaders.Meter
		now := time.Duration(0)
		for _, d := range c.probes {
			if now += time.Second; d > 0 {
				m.Answered(2, now, d)
			} else {
				m.Lost(2)
			}
		}
		if late, known := m.EndSecond(now, 0).Late[2]; late != c.late || !known {
			t.Errorf("%s: %d are late, known: %t; want %d", name, late, known, c.late)
		}
		if f := m.EndSecond(now+time.Minute, 0); len(f.Late) > 0 {
			t.Errorf("%s: after a minute of silence: %v", name, f.Late)
		}
	}
}

func TestLeadershipsThatAreLostTogetherCountOnce(t *testing.T) {
	var m leaders.Meter
	for _, at := range []time.Duration{0, ms, time.Second, 20 * time.Second, 21 * time.Second} {
		m.Deposed(at)
	}
	if soon, later := m.EndSecond(time.Minute/2, 0), m.EndSecond(70*time.Second, 0); soon.Deposed != 2 || later.Deposed != 1 {
		t.Errorf("deposed %d times, and later %d; want 2 and 1", soon.Deposed, later.Deposed)
	}
}

func TestMuchTrafficMakesANodeBusyForAWhile(t *testing.T) {
	var m leaders.Meter
	got := []bool{m.EndSecond(0, 1<<20).Busy, m.EndSecond(time.Second, 9<<20).Busy, m.EndSecond(2*time.Second, 0).Busy, m.EndSecond(time.Minute, 0).Busy}
	if want := []bool{false, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("busy: %v, want %v", got, want)
	}
}
