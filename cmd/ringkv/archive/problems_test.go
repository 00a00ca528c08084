package archive_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

func (w *world) hasProblem(want string) {
	w.t.Helper()
	if got := w.cluster.problem(); got != want {
		w.t.Errorf("health shows the problem %q, want %q\n%s", got, want, &w.log)
	}
}

func TestFailingFullBackupsAreReported(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.Interval, w.FullEvery, w.Keep = 10*time.Second, 10*time.Minute, 70*time.Minute
		w.start()
		w.cluster.change(func() { w.cluster.breaks[true] = 1 << 30 })
		w.work(30 * 60) // 30 times --full-every
		w.hasProblem("full backups fail, because the stream from the node breaks")
		w.cluster.change(func() {
			if w.cluster.breaks[true] = 0; w.cluster.fullRequests > 40 {
				t.Errorf("the cluster has begun %d full backups in vain", w.cluster.fullRequests)
			}
		})
		w.work(6 * 61)
		w.hasProblem("")
	})
}

// The pause after failed full backups must not delay one without which there is no new moment.
func TestGapEndsThePauseOfFullBackups(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.Interval, w.FullEvery = 30*time.Second, time.Minute
		w.start()
		w.cluster.change(func() { w.cluster.breaks[true] = 1 << 30 })
		w.work(500)
		w.cluster.change(func() { w.cluster.breaks[true], w.cluster.tooOld = 0, true })
		w.cluster.put("lost", "by the change log", 0)
		w.cluster.trim(0, 1, 2, 3)
		w.work(3)
		w.isCurrent()
	})
}

func TestLastingFailuresOfTheTargetAreReported(t *testing.T) {
	refused := fmt.Errorf("the key hunter2 is not valid: %w", fs.ErrPermission)
	for want, fault := range map[string]func(*memory){
		"no changes are stored, because the target refuses the archiver's credentials or permissions":     func(m *memory) { m.unreachable = refused },
		"no changes are stored, because the target is full":                                               func(m *memory) { m.full = syscall.ENOSPC },
		"no changes are stored, because the target fails or is out of reach":                              func(m *memory) { m.unreachable = syscall.EHOSTUNREACH },
		"old files are not deleted, because the target refuses the archiver's credentials or permissions": func(m *memory) { m.locked = refused },
	} {
		t.Run(want, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.Interval, w.FullEvery, w.Keep = 10*time.Second, 10*time.Minute, 0
				w.start()
				w.work(59)
				w.target.change(func() { fault(w.target) })
				w.work(5)
				w.hasProblem("")
				w.work(15)
				w.hasProblem(want)
				w.target.change(func() { w.target.full, w.target.unreachable, w.target.locked = nil, nil, nil })
				w.work(15)
				w.hasProblem("")
				w.hasFulls(1)
			})
		})
	}
}

func TestFullBackupsThatNeverEndAreReported(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.Interval, w.FullEvery = 10*time.Second, 10*time.Minute
		w.start()
		w.cluster.change(func() { w.cluster.fullTime = 4 * time.Minute })
		for i := range 8 { // the archiver is killed every three minutes
			if i < 7 {
				w.hasProblem("")
			}
			w.stop()
			w.start()
			w.work(18)
		}
		w.hasProblem("the last full backup is older than twice --full-every")
		w.work(7)
		w.hasProblem("")
	})
}

// After a disaster the cluster has had no report, so without this one it would know of no archive.
func TestEndIsReportedBeforeTheExit(t *testing.T) {
	for want, fault := range map[string]func(*testing.T, *world){
		"its target has the archive of another cluster": func(_ *testing.T, w *world) { w.cluster.id = "new" },
		"needs a new target":                            func(_ *testing.T, w *world) { w.target.files["ended.json"] = nil },
		"refuses the archiver's credentials":            func(_ *testing.T, w *world) { w.target.unreachable = fs.ErrPermission },
		"the bucket does not exist":                     func(_ *testing.T, w *world) { w.target.unreachable = fs.ErrInvalid },
		"--key-file does not fit":                       func(t *testing.T, w *world) { w.key = newKey(t) },
		"archive.json is missing":                       func(_ *testing.T, w *world) { delete(w.target.files, "archive.json") },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start()
			w.stop()
			fault(t, w)
			exit := w.start().exit()
			if got := w.cluster.problem(); exit == nil || !strings.HasPrefix(got, "the archiver has ended, because") || !strings.Contains(got, want) {
				t.Errorf("exit %v, problem %q, want %q", exit, got, want)
			}
		})
	}
}

// A new archive must not replace the report of another one. A continued one may have been reported by an older build.
func TestOnlyAContinuedArchiveReplacesAReport(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var started int64
		for run := range 2 {
			w.start()
			w.work(5)
			w.stop()
			sent := w.takeReports()
			started = cmp.Or(started, sent[0].StartedMs)
			same := count(sent, func(r api.ArchiveReport) bool { return r.Target == "memory of the test" && r.StartedMs == started })
			if started == 0 || same != len(sent) || count(sent, continues) != run {
				t.Errorf("run %d has reported %+v", run, sent)
			}
		}
	})
}

func continues(r api.ArchiveReport) bool { return r.Continues }

func count(reports []api.ArchiveReport, has func(api.ArchiveReport) bool) (n int) {
	for _, r := range reports {
		if has(r) {
			n++
		}
	}
	return n
}

// takeReports returns the reports since the last call.
func (w *world) takeReports() (sent []api.ArchiveReport) {
	w.cluster.change(func() { sent, w.cluster.sent = w.cluster.sent, nil })
	return sent
}

// The target has failed for three days, and the archiver is started again. The lag that the cluster shows must not fall.
func TestRestartWithoutTheTargetKeepsTheLag(t *testing.T) {
	for name, fault := range map[string]error{"unreachable": syscall.EHOSTUNREACH, "refused credentials": fs.ErrPermission} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.start()
				w.work(3)
				w.stop()
				w.target.unreachable = fault
				w.pass(72 * time.Hour)
				before := w.cluster.lag()
				w.start()
				w.pass(2 * time.Minute)
				if after := w.cluster.lag(); after < before {
					t.Errorf("no file was stored, but the lag has fallen from %v to %v", before, after)
				}
			})
		})
	}
}

// A target that hangs makes no attempt fail.
func TestRestartWithAHangingTargetKeepsTheLag(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.stop()
		w.pass(72 * time.Hour)
		defer w.startOn(t.Context(), hanging{w.target})()
		w.pass(2 * time.Minute)
		w.hasProblem("the archiver has not opened its target yet")
		if lag := w.cluster.lag(); lag < 72*time.Hour {
			t.Errorf("the lag has fallen to %v", lag)
		}
	})
}

type hanging struct{ *memory }

func (hanging) Get(ctx context.Context, _ string) (io.ReadCloser, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
