package archive

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

// activity is what the archiver waits for.
type activity int

const (
	idle activity = iota // the pause of --interval
	awaitingCut
	receiving
	usingTarget
	awaitingFull
	retrying // the pause after a failure, which a failureLog has named
	activities
)

// lagReason says why the archive is behind if the archiver has mostly waited for a.
func (a activity) lagReason() string {
	return [activities]string{
		idle: "--interval leaves no time within --max-lag",
		awaitingCut: "the cluster is slow to take a snapshot: its nodes are overloaded or unreachable, a partition has no leader, " +
			"or they pause after a slow snapshot",
		receiving:    "the node sends the changes slowly",
		usingTarget:  "the target is slow",
		awaitingFull: "the next restore point needs a full backup, which is not stored yet",
	}[a]
}

// lagLog logs why the last restore point is older than --max-lag. A slow step returns no error, so no failureLog would show it.
type lagLog struct {
	log    *slog.Logger
	maxLag time.Duration

	mu      sync.Mutex // guards the fields below
	moment  time.Time  // the last that can be restored, or the archiver's start
	behind  bool       // the lag has exceeded its limit, and the archive has not caught up
	current activity
	began   time.Time                 // since when current is not counted in spent
	spent   [activities]time.Duration // since the lag was last within its limit
}

func newLagLog(cfg *Config) *lagLog {
	return &lagLog{log: cfg.Logger, maxLag: cfg.MaxLag, moment: time.Now(), began: time.Now()}
}

// begin notes what the archiver waits for from now on.
func (l *lagLog) begin(next activity) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count()
	l.current = next
}

// count needs mu. An idle cluster gets a file only every half --max-lag, so pauses do not count.
func (l *lagLog) count() {
	if l.current != idle {
		l.spent[l.current] += time.Since(l.began)
	}
	l.began = time.Now()
}

// restorable notes a moment whose files are all stored.
func (l *lagLog) restorable(moment time.Time) {
	l.mu.Lock()
	if moment.After(l.moment) {
		l.moment = moment
	}
	lag := time.Since(l.moment)
	caughtUp := l.behind && lag <= l.maxLag/2
	if lag <= l.maxLag/2 { // otherwise this file is the reason for the next warning
		l.behind, l.spent, l.began = false, [activities]time.Duration{}, time.Now()
	}
	l.mu.Unlock()
	if caughtUp {
		l.log.Info("archive has caught up", "lag", lag.Round(time.Millisecond))
	}
}

// run warns when the lag exceeds --max-lag, and then once a minute.
func (l *lagLog) run(ctx context.Context) {
	for pause := l.maxLag; routine.Sleep(ctx, pause+time.Millisecond); {
		lag, longest := l.judge()
		pause = l.maxLag - lag
		if lag <= l.maxLag {
			continue
		}
		pause = time.Minute
		if longest != retrying {
			l.log.Warn("archive is behind", "lag", lag.Round(time.Second), "max_lag", l.maxLag, "reason", longest.lagReason())
		}
	}
}

// judge returns the lag, and the activity that has caused most of it.
func (l *lagLog) judge() (lag time.Duration, longest activity) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count()
	lag = time.Since(l.moment)
	l.behind = l.behind || lag > l.maxLag
	return lag, activity(slices.Index(l.spent[:], slices.Max(l.spent[:])))
}

// timedBody is a stream of changes. The time in its reads is the node's, and the time between them the target's.
type timedBody struct {
	io.ReadCloser
	lag *lagLog
}

// Read implements io.Reader.
func (b timedBody) Read(p []byte) (int, error) {
	b.lag.begin(receiving)
	defer b.lag.begin(usingTarget)
	return b.ReadCloser.Read(p)
}
