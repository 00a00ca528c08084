package sim

import "time"

// style is how a run differs from others apart from the cluster's shape. Many bugs need something to be absent, such as load, crashes
// or log compaction. So each of these is absent from some runs.
type style struct {
	// fewFaults limits the run to one to three kinds of faults, and has no crashes that events trigger. Each kind happens often, and
	// nothing interrupts what takes several steps.
	fewFaults bool
	idle      bool // clients wait much longer between their requests
	longLogs  bool // members that lag get entries, not snapshots
}

func (w *world) drawStyle() style {
	if w.chance(0.5) {
		return style{}
	}
	return style{fewFaults: w.chance(0.7), idle: w.chance(0.5), longLogs: w.chance(0.6)}
}

// thinkTime returns how long a client waits before its next request: up to limit, unless the run is idle.
func (w *world) thinkTime(limit time.Duration) time.Duration {
	if w.style.idle {
		limit *= 20
	}
	return w.randomDuration(time.Millisecond, limit)
}

// logScale is the factor of keepEntries and logBytes.
func (s style) logScale() uint64 {
	if s.longLogs {
		return 20
	}
	return 1
}

// triggersCrash reports whether an event crashes its node, which it does with probability p in runs with all kinds of faults.
func (w *world) triggersCrash(p float64) bool {
	return !w.faultsEnded && !w.style.fewFaults && w.chance(p)
}
