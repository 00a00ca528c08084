package archive

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

const reportTime = 15 * time.Second

// reporter tells the cluster how old the archive's last moment is. The cluster lets that lag grow by itself, so an archiver that has died or
// hangs needs to say nothing. A report does not delay the files.
type reporter struct {
	cfg  *Config
	wake chan struct{}

	mu     sync.Mutex // guards moment
	moment time.Time  // the last that can be restored; without one, since when there should be one
}

func newReporter(cfg *Config) *reporter {
	return &reporter{cfg: cfg, wake: make(chan struct{}, 1), moment: time.Now()}
}

// restorable reports a moment whose files are all stored.
func (r *reporter) restorable(moment time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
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

func (r *reporter) lag() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(time.Since(r.moment), 0)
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
			if failures.count == 0 && r.lag() <= r.cfg.MaxLag {
				continue
			}
		}
		limit, cancel := context.WithTimeout(ctx, reportTime)
		failures.note(ctx, r.cfg.Cluster.ReportArchive(limit, r.cfg.Name, r.lag(), r.cfg.MaxLag))
		cancel()
	}
}

// failureLog logs the first of a series of failures, then one each minute, and the end.
type failureLog struct {
	log               *slog.Logger
	failed, recovered string
	count             int // in a row
	logged            time.Time
}

func (f *failureLog) note(ctx context.Context, err error) {
	switch {
	case ctx.Err() != nil:
	case err != nil:
		if f.count++; f.count == 1 || time.Since(f.logged) >= time.Minute {
			f.log.Warn(f.failed, "error", err, "attempts", f.count)
			f.logged = time.Now()
		}
	case f.count > 0:
		f.log.Info(f.recovered, "failed_attempts", f.count)
		f.count = 0
	}
}

// pause returns the time before the next attempt. It doubles with each failure, from first up to 30 s.
func (f *failureLog) pause(first time.Duration) time.Duration {
	const most = 30 * time.Second
	return min(min(first, most)<<min(max(f.count-1, 0), 16), most)
}
