package jobs_test

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/jobs"
)

func wantFailing(t *testing.T, when string, got []jobs.Failure, want ...jobs.Failure) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %v, want %v", when, got, want)
	}
}

func TestJobKeepsFailingAfterAMinuteUntilItSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		b := jobs.NewBoard(slog.New(slog.NewTextHandler(&log, nil)))
		b.Report(jobs.Scrub, syscall.EIO)
		time.Sleep(time.Hour)
		wantFailing(t, "long after one failure", b.Failing())
		b.Report(jobs.Scrub, nil)

		for range 6 {
			b.Report(jobs.Scrub, syscall.EIO)
			b.Report(jobs.Merge, nil)
			time.Sleep(10 * time.Second)
		}
		wantFailing(t, "after failures for 50 s", b.Failing())
		b.Report(jobs.Scrub, syscall.EIO)
		b.Report(jobs.Scrub, syscall.EMFILE)
		wantFailing(t, "after a minute", b.Failing(), jobs.Failure{Job: jobs.Scrub, Cause: jobs.OpenFiles, For: time.Minute})
		b.Report(jobs.Scrub, nil)
		wantFailing(t, "after a success", b.Failing())
		if strings.Count(log.String(), "keeps failing") != 1 || strings.Count(log.String(), "works again") != 1 {
			t.Errorf("the log should have the begin and the end once:\n%s", &log)
		}
	})
}

func TestExplainedFailuresAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jobs.NewBoard(slog.New(slog.DiscardHandler))
		for range 2 {
			time.Sleep(time.Minute)
			b.Report(jobs.Comparison, jobs.ErrPeers)
			b.Report(jobs.Merge, syscall.EIO)
		}
		merge := jobs.Failure{Job: jobs.Merge, Cause: jobs.DiskError, For: time.Minute}
		wantFailing(t, "while a node is down", b.Failing(jobs.Peers), merge)
		b.Report(jobs.Comparison, jobs.ErrPeers)
		wantFailing(t, "just after its return", b.Failing(), merge)
	})
}

func TestCauses(t *testing.T) {
	for want, err := range map[jobs.Cause]error{
		jobs.NoSpace:    &fs.PathError{Op: "write", Err: syscall.EDQUOT},
		jobs.Damage:     engine.Corruptf("key %q", "secret"),
		jobs.DiskError:  syscall.EROFS,
		jobs.Permission: syscall.EACCES,
		jobs.OpenFiles:  syscall.ENFILE,
		jobs.Peers:      jobs.ErrPeers,
		jobs.Other:      errors.New("secret"),
	} {
		synctest.Test(t, func(t *testing.T) {
			b := jobs.NewBoard(slog.New(slog.DiscardHandler))
			b.Report(jobs.Sweep, err)
			time.Sleep(time.Minute)
			b.Report(jobs.Sweep, fmt.Errorf("sweep: %w", err))
			wantFailing(t, err.Error(), b.Failing(), jobs.Failure{Job: jobs.Sweep, Cause: want, For: time.Minute})
		})
	}
}
