package monitor_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/monitor"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func TestSamplesHaveTheirStep(t *testing.T) {
	var r monitor.Recorder
	r.Count(monitor.Request{Took: time.Millisecond})
	r.Count(monitor.Request{Failed: true, Refused: true})
	r.EndStep(noon.Add(30*time.Millisecond), 7)
	r.Count(monitor.Request{Took: time.Millisecond, Failed: true})
	r.EndStep(noon.Add(2*monitor.HistoryStep+time.Second), 5) // the step between them was missed

	got := r.Until(noon.Add(2*monitor.HistoryStep), 4)
	if got[0] != nil || got[2] != nil {
		t.Errorf("steps that were not recorded: %v, %v", got[0], got[2])
	}
	if s := got[1]; s == nil || s.Requests != 2 || s.Errors != 1 || s.Refused != 1 || s.Latency.Total() != 1 || s.DiskFree != 7 {
		t.Errorf("first step: %+v", s)
	}
	if s := got[3]; s == nil || s.Requests != 1 || s.Errors != 1 || s.Refused != 0 || s.DiskFree != 5 {
		t.Errorf("third step: %+v", s)
	}
}

func TestAnHourIsKept(t *testing.T) {
	var r monitor.Recorder
	for i := range 2 * monitor.HistorySteps {
		r.EndStep(noon.Add(time.Duration(i)*monitor.HistoryStep), int64(i))
	}
	last := noon.Add((2*monitor.HistorySteps - 1) * monitor.HistoryStep)
	got := r.Until(last, monitor.HistorySteps+1)
	if got[0] != nil || got[1] == nil || got[1].DiskFree != monitor.HistorySteps || got[monitor.HistorySteps].DiskFree != 2*monitor.HistorySteps-1 {
		t.Errorf("kept %v, %v to %v", got[0], got[1], got[monitor.HistorySteps])
	}
}

// TestPercentiles compares percentiles with those of known durations.
func TestPercentiles(t *testing.T) {
	var a, b monitor.Recorder
	for i := range 1000 {
		r := &a
		if i%3 == 0 {
			r = &b
		}
		r.Count(monitor.Request{Took: time.Duration(i+1) * time.Millisecond})
	}
	a.EndStep(noon, 0)
	b.EndStep(noon, 0)
	sum := monitor.Sum(a.Until(noon, 1)[0].Latency, b.Until(noon, 1)[0].Latency)
	if sum.Total() != 1000 {
		t.Fatalf("%d durations", sum.Total())
	}
	for share, want := range map[float64]time.Duration{.01: 10 * time.Millisecond, .5: 500 * time.Millisecond, .99: 990 * time.Millisecond} {
		got, ok := sum.Percentile(share)
		if off := got - want; !ok || off.Abs() > want/8 {
			t.Errorf("percentile %v is %v, want %v", share, got, want)
		}
	}
	if d, ok := (monitor.Counts{}).Percentile(.5); ok {
		t.Errorf("percentile of nothing: %v", d)
	}
}

func TestExtremeDurationsAreCounted(t *testing.T) {
	var h monitor.Recorder
	for _, d := range []time.Duration{1, time.Microsecond, time.Hour, 1 << 62} {
		h.Count(monitor.Request{Took: d})
	}
	h.EndStep(noon, 0)
	if got := h.Until(noon, 1)[0].Latency.Total(); got != 4 {
		t.Errorf("counted %d of 4", got)
	}
}
