package monitor

import "time"

// A node is throttled while its CPU quota runs out in throttledShare of each step's time. Health names it after throttledFor. The alert in
// deploy/prometheus has the same numbers.
const (
	throttledShare = 0.25
	throttledFor   = 2 * time.Minute
)

// throttling follows Config.CPUThrottled from step to step.
type throttling struct {
	total time.Duration // at the last step
	at    time.Time     // of the last step
	share float64       // of the last step's time, 0 to 1
	since time.Time     // begin of the first of the throttled steps in a row; zero if the last one was not throttled
}

// measureThrottling is called at the end of each step.
func (m *Monitor) measureThrottling() {
	if m.cfg.CPUThrottled == nil {
		return
	}
	total := m.cfg.CPUThrottled()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.throttling.step(time.Now(), total)
}

func (t *throttling) step(now time.Time, total time.Duration) {
	if !t.at.IsZero() && now.After(t.at) {
		t.share = min(max(float64(total-t.total)/float64(now.Sub(t.at)), 0), 1) // the total jumps if a quota changes
	}
	switch {
	case t.share < throttledShare:
		t.since = time.Time{}
	case t.since.IsZero():
		t.since = t.at
	}
	t.total, t.at = total, now
}

// throttled returns the share of the last step, and for how long the node has been throttled: 0 if for less than throttledFor.
func (m *Monitor) throttled() (share float64, lasted time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := &m.throttling
	if t.since.IsZero() || t.at.Sub(t.since) < throttledFor {
		return t.share, 0
	}
	return t.share, time.Since(t.since)
}
