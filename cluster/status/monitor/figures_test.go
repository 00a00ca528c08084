package monitor

import (
	"testing"
	"time"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// record returns an hour of samples. change changes each; i counts back from 1, the newest.
func record(change func(r *Recorder, i int) (diskFree int64)) []*Sample {
	var r Recorder
	for i := HistorySteps; i > 0; i-- {
		free := change(&r, i)
		r.EndStep(noon.Add(-time.Duration(i-1)*HistoryStep), free)
	}
	return r.Until(noon, HistorySteps)
}

func fsyncs(r *Recorder, n int, d time.Duration) {
	for range n {
		r.Fsync.Observe(d)
	}
}

func TestSlowFsyncs(t *testing.T) {
	for _, tt := range []struct {
		name  string
		slow  func(i int) bool
		since time.Duration // before noon; 0: it does not count as slow
	}{
		{"never", func(int) bool { return false }, 0},
		{"a hiccup", func(i int) bool { return i <= 2 }, 0},
		{"for a minute", func(i int) bool { return i <= 6 }, time.Minute},
		{"until a minute ago", func(i int) bool { return i > 6 }, 0},
		{"always", func(int) bool { return true }, time.Hour},
	} {
		f := summarize(record(func(r *Recorder, i int) int64 {
			d := 2 * time.Millisecond
			if tt.slow(i) {
				d = 200 * time.Millisecond
			}
			fsyncs(r, 10, d)
			return 1 << 30
		}), noon, 1<<20)
		var want time.Time
		if tt.since > 0 {
			want = noon.Add(-tt.since)
		}
		if !f.FsyncSlowSince.Equal(want) {
			t.Errorf("%s: slow since %v, want %v", tt.name, f.FsyncSlowSince, want)
		}
	}
	idle := summarize(record(func(r *Recorder, i int) int64 {
		if i > 60 {
			fsyncs(r, 10, time.Second)
		}
		return 1 << 30
	}), noon, 1<<20)
	if !idle.FsyncSlowSince.IsZero() || idle.Fsync != 0 {
		t.Errorf("slow ten minutes ago and idle since: %+v", idle)
	}
}

func TestRefusals(t *testing.T) {
	f := summarize(record(func(r *Recorder, i int) int64 {
		if i == 3 || i == 5 || i == 40 {
			r.Count(Request{Failed: true, Refused: true})
		}
		return 1 << 30
	}), noon, 1<<20)
	if f.RefusedWrites != 2 || !f.LastRefused.Equal(noon.Add(-20*time.Second)) || !f.RefusedSince.Equal(noon.Add(-50*time.Second)) {
		t.Errorf("%+v", f)
	}
}

func TestDenials(t *testing.T) {
	f := summarize(record(func(r *Recorder, i int) int64 {
		if i == 1 || i == 6 || i == 7 || i == HistorySteps {
			r.CountDenied(2)
		}
		return 1 << 30
	}), noon, 1<<20)
	if f.Denied.LastMinute != 4 || f.Denied.LastHour != 8 || f.RefusedWrites != 0 {
		t.Errorf("%+v", f)
	}
}

func TestDiskForecast(t *testing.T) {
	const gib = 1 << 30
	for _, tt := range []struct {
		name string
		free func(i int) int64
		want time.Duration // 0: not foreseeable
	}{
		{"steady", func(int) int64 { return 60 * gib }, 0},
		{"noise", func(i int) int64 { return 60*gib - int64(i%7)<<20 }, 0},
		{"it gets more", func(i int) int64 { return 60*gib - int64(i)<<24 }, 0},
		{"one large file", func(i int) int64 { return 40*gib + int64(min(1, i/100))*20*gib }, 0},
		{"6 GiB an hour", func(i int) int64 { return 10*gib + int64(i)*gib/60 }, 100 * time.Minute},
	} {
		f := summarize(record(func(_ *Recorder, i int) int64 { return tt.free(i) }), noon, 0)
		if off := f.DiskFullIn - tt.want; off.Abs() > tt.want/2 {
			t.Errorf("%s: full in %v, want %v", tt.name, f.DiskFullIn, tt.want)
		}
	}
}

func TestForecastNamesItsSpan(t *testing.T) {
	samples := record(func(_ *Recorder, i int) int64 { return 1e9 * int64(100+i) })
	clear(samples[:HistorySteps-20*minute]) // the node has run for 20 minutes
	if f := summarize(samples, noon, 0); f.DiskTrend != 20*time.Minute || f.DiskUsed != 119e9 || f.DiskFullIn.Round(time.Second) != 1060*time.Second {
		t.Errorf("%+v", f)
	}
	m, size := &Monitor{}, int64(0)
	m.cfg.DataBytes = func() int64 { size += 1000; return size }
	for range 2 * HistorySteps {
		m.measureData()
	}
	if short, long := growth(m.dataBytes, 20*time.Minute), growth(m.dataBytes, time.Hour); short != 120_000 || long != 360_000 {
		t.Errorf("the data grew by %d bytes in 20 minutes, and by %d in an hour", short, long)
	}
}
