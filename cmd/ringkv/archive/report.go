package archive

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	reportTime     = 15 * time.Second
	lastReportTime = 5 * time.Second // it delays the exit
)

// reporter tells the cluster how old the archive's last moment is, and what keeps failing. The cluster lets that lag grow by itself, so an
// archiver that has died or hangs needs to say nothing. A report does not delay the files.
type reporter struct {
	cfg  *Config
	wake chan struct{}

	identified bool // the cluster has taken a report with started; only the sender uses it

	mu       sync.Mutex    // guards the fields below
	moment   time.Time     // the last that can be restored; without one, since when there should be one
	problems [tasks]string // "" for a task that works
	started  time.Time     // of the archive; zero until a stored restore point has shown that it is this cluster's
	// reportedBefore is set if the cluster may have a report of this archive without a target, from an earlier run.
	reportedBefore bool
}

func newReporter(cfg *Config) *reporter {
	return &reporter{cfg: cfg, wake: make(chan struct{}, 1), moment: time.Now()}
}

// restorable reports a moment whose files are all stored, in the archive that began at started.
func (r *reporter) restorable(moment, started time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.started = started
	if moment.After(r.moment) {
		r.moment = moment
	}
	routine.Signal(r.wake)
}

// behindSince sets the lag that the target shows. It is not reported before it is too long: the cluster may turn out to be another one.
func (r *reporter) behindSince(moment time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.moment = moment
}

// noteEarlierReport lets the first report with the archive's identity replace one that lacks it.
func (r *reporter) noteEarlierReport() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reportedBefore = true
}

// setProblem changes the next report. One follows at least every half --max-lag, unless the lag is within that limit.
func (r *reporter) setProblem(t task, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.problems[t] = text
}

func (r *reporter) state() (lag time.Duration, problem string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(time.Since(r.moment), 0), cmp.Or(r.problems[:]...)
}

func (r *reporter) run(ctx context.Context) {
	failures := failureLog{log: r.cfg.Logger, failed: "archive report failed", recovered: "archive report succeeded again"}
	for {
		pause := r.cfg.MaxLag / 2
		if failures.count > 0 {
			pause = r.cfg.Interval
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-time.After(pause):
			if lag, _ := r.state(); failures.count == 0 && lag <= r.cfg.MaxLag {
				continue
			}
		}
		limit, cancel := context.WithTimeout(ctx, reportTime)
		lag, problem := r.state()
		failures.note(ctx, r.send(limit, lag, problem))
		cancel()
	}
}

// reportEnd is called after run. Without it, a cluster that has never had a report would not know that it lacks its archive.
// The lag is at least --max-lag: an archiver that could not read the target knows none, and the cluster then keeps the larger one.
func (r *reporter) reportEnd(ctx context.Context, cause error) {
	ctx, cancel := context.WithTimeout(ctx, lastReportTime)
	defer cancel()
	lag, _ := r.state()
	_ = r.send(ctx, max(lag, r.cfg.MaxLag), problemTexts[running]+because(cause)) // the exit's own message matters more
}

// send reports to the cluster, with the archive's identity. Only the first report may replace a stored one without a target, because that
// may be of another archiver.
func (r *reporter) send(ctx context.Context, lag time.Duration, problem string) error {
	report := api.ArchiveReport{LagMs: lag.Milliseconds(), MaxLagMs: r.cfg.MaxLag.Milliseconds(), Problem: problem}
	report.Target = reportedTarget(r.cfg.Target.Location())
	r.mu.Lock()
	if !r.started.IsZero() {
		report.StartedMs = max(r.started.UnixMilli(), 1)
		report.Continues = r.reportedBefore && !r.identified
	}
	r.mu.Unlock()
	err := r.cfg.Cluster.SendArchiveReport(ctx, r.cfg.Name, report)
	if err == nil {
		r.identified = report.StartedMs > 0
	}
	return err
}

// reportedTarget makes the name of a target fit a report. A long one keeps its end, where the targets of one site differ.
func reportedTarget(name string) string {
	if excess := len(name) - api.MaxArchiveTargetBytes; excess > 0 {
		name = "..." + name[excess+len("..."):]
	}
	return strings.Map(func(c rune) rune {
		if c == utf8.RuneError || !unicode.IsPrint(c) {
			return '?'
		}
		return c
	}, name)
}
