package archive

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
)

// lastingAttempts that fail in a row, over more than --max-lag, are a problem for health.
const lastingAttempts = 3

// failureLog logs the first of a series of failures, then one each minute, and the end.
type failureLog struct {
	log               *slog.Logger
	failed, recovered string
	count             int // in a row
	began, logged     time.Time
}

func (f *failureLog) note(ctx context.Context, err error) {
	switch {
	case ctx.Err() != nil:
	case err != nil:
		if f.count++; f.count == 1 {
			f.began = time.Now()
		}
		if f.count == 1 || time.Since(f.logged) >= time.Minute {
			f.log.Warn(f.failed, "error", err, "attempts", f.count)
			f.logged = time.Now()
		}
	case f.count > 0:
		f.log.Info(f.recovered, "failed_attempts", f.count)
		f.count = 0
	}
}

// lasted returns the time since the first failure of the series.
func (f *failureLog) lasted() time.Duration {
	if f.count == 0 {
		return 0
	}
	return time.Since(f.began)
}

// pause returns the time before the next attempt. It doubles with each failure, from first up to 30 s.
func (f *failureLog) pause(first time.Duration) time.Duration {
	const most = 30 * time.Second
	return min(min(first, most)<<min(max(f.count-1, 0), 16), most)
}

// task is a part of the archiver's work that can keep failing. Health names the first that does.
type task int

const (
	running task = iota
	storing      // opening the archive, and files of changes
	backingUp
	pruning
	tidying // the remains of failed uploads
	overdue // the next full backup, also if no attempt fails
	tasks
)

var problemTexts = [...]string{
	running:   "the archiver has ended",
	storing:   "no changes are stored",
	backingUp: "full backups fail",
	pruning:   "old files are not deleted",
	tidying:   "the parts of failed uploads are not removed",
	overdue:   "the last full backup is older than twice --full-every",
}

// outcome logs how an attempt has ended, and makes a lasting failure a problem. If changes fail because of the cluster, the lag and the
// cluster's own problems say it all.
func (a *archiver) outcome(ctx context.Context, t task, failures *failureLog, err error) {
	failures.note(ctx, err)
	switch {
	case ctx.Err() != nil:
	case err == nil, t == storing && !isTargetError(err) && !errors.Is(err, ErrNoArchive) && !errors.Is(err, ErrBadLabel):
		a.reporter.setProblem(t, "")
	case failures.count >= lastingAttempts && failures.lasted() > a.MaxLag:
		a.reporter.setProblem(t, problemTexts[t]+because(err))
	}
}

// because names the kind of an error. The error's own text stays in the log: a server or a proxy may have put credentials into it.
func because(err error) string {
	switch {
	case errors.As(err, new(rollbackError)), errors.Is(err, errEnded):
		return ", because the cluster was restored or rolled back to older data, and needs a new target"
	case errors.Is(err, ErrOtherCluster):
		return ", because its target has the archive of another cluster"
	case errors.Is(err, ErrWrongKey):
		return ", because --key-file does not fit the archive"
	case errors.Is(err, ErrForeignFile):
		return ", because the target has a file of another archive"
	case errors.Is(err, ErrNoArchive), errors.Is(err, ErrBadLabel):
		return ", because " + labelName + " is missing or unusable"
	case errors.Is(err, errKeepUnknown):
		return ", because the archiver needs --keep"
	case errors.As(err, new(brokenError)):
		return ", because the stream from the node breaks"
	case errors.Is(err, api.ErrUnavailable):
		return ", because the cluster is unavailable"
	case !isTargetError(err):
		return ""
	case errors.Is(err, fs.ErrPermission):
		return ", because the target refuses the archiver's credentials or permissions"
	case errors.Is(err, fs.ErrInvalid):
		return ", because the bucket does not exist at that endpoint and region"
	case errors.Is(err, target.ErrTooLarge):
		return ", because the archiver has too little memory for a file of this size"
	case isNoSpace(err):
		return ", because the target is full"
	}
	return ", because the target fails or is out of reach"
}
