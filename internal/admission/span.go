package admission

import "time"

const (
	// Each core may have the work of leastSpan plus spanCommits commits running. A transaction takes up to about that many.
	leastSpan   = 2500 * time.Microsecond
	spanCommits = 4
	// measureInterval is how often a Gate with requests asks for the time of a commit.
	measureInterval = 250 * time.Millisecond
	// A busy node goes by the shortest commit of the last one or two periods of this length.
	commitPeriod = 15 * time.Second
)

// renewSpan estimates the time of a commit on an idle node, if that is due. Load makes fsyncs and round trips longer, so a longer commit
// counts at once only while nothing runs. Otherwise load would raise the bound, and the bound the load.
func (g *Gate) renewSpan(now time.Duration) {
	if at := g.measureAt.Load(); int64(now) < at || !g.measureAt.CompareAndSwap(at, int64(now+measureInterval)) {
		return
	}
	commit := g.commitTime() // without mu, because it takes the locks of other parts
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.running) == 0 {
		g.commits = lowest{current: commit, previous: commit, since: now}
	}
	g.span = leastSpan + spanCommits*g.commits.add(commit, now)
}

// lowest has the lowest measurements of this period and of the one before.
type lowest struct {
	current, previous time.Duration
	since             time.Duration // when this period began
}

// add returns the lowest of both periods.
func (l *lowest) add(d, now time.Duration) time.Duration {
	if now-l.since >= commitPeriod {
		*l = lowest{current: d, previous: l.current, since: now}
	}
	l.current = min(l.current, d)
	return min(l.current, l.previous)
}
