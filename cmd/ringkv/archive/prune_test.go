package archive_test

import (
	"context"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/routine"
)

// hourly takes an hour for each file but archive.json.
type hourly struct{ *memory }

func (h hourly) Put(ctx context.Context, name string, r io.Reader, estimate int64) error {
	if name != "archive.json" && !routine.Sleep(ctx, time.Hour) {
		return ctx.Err()
	}
	return h.memory.Put(ctx, name, r, estimate)
}

// Writes outrun the change log, so every request for changes gets 410. A full backup takes an hour.
func TestKeepHoldsWhileOnlyFullBackupsSucceed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.Interval, w.Keep = 30*time.Second, 24*time.Hour
		w.cluster.tooOld = true
		defer w.startOn(t.Context(), hourly{w.target})()
		for range 14 * 24 * 120 {
			w.cluster.put("hot", "value", 0)
			w.cluster.trim(0, 1, 2, 3)
			w.pass(w.Interval)
		}
		if n := len(w.target.names(".backup")); n > 27 {
			t.Errorf("with --keep 24h the target has %d full backups after 14 days", n)
		}
	})
}

// The files of a wrong clock are in a folder of their own. The last of them does not precede the next full backup, so that is no long step.
func TestKeepHoldsAfterAClockInThePast(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.Keep, w.cluster.tooOld = 5*time.Minute, true
		w.start()
		for minute := range 7 {
			if minute == 6 {
				w.skew.Store(int64(-1000 * time.Hour))
			}
			w.work(2)
			w.skew.Store(0)
			w.work(27)
			w.cluster.put("hot", "value", 0)
			w.cluster.trim(0, 1, 2, 3) // a full backup follows
			w.work(1)
		}
		if age := time.Since(w.restore(archive.Number(w.numbers()[0])).at); age < w.Keep {
			t.Errorf("the archive reaches back %v", age)
		}
	})
}

// The operator answers a full target with a shorter --keep.
func TestShorterKeepFreesAFullTarget(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery = time.Minute
		w.start()
		w.work(7 * 30)
		w.stop()
		before := len(w.target.names(""))
		w.target.full, w.Keep = syscall.ENOSPC, time.Minute
		w.start()
		w.work(10 * 30)
		if after := len(w.target.names("")); after >= before {
			t.Errorf("%d of %d files are left, though most are older than --keep", after, before)
		}
	})
}

// The last full backup is cut, and the target takes no new one. So the one before it is the only base of all moments.
func TestStartDeletesNothingBeforeADamagedBase(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery = 2 * time.Minute
		w.start()
		w.work(3 * 30)
		w.stop()
		w.hasFulls(2)
		last := w.target.names(".backup")[1]
		w.target.files[last] = w.target.files[last][:len(w.target.files[last])-10]
		w.target.full, w.Keep = syscall.ENOSPC, 30*time.Second
		w.start()
		w.work(3)
		w.hasFulls(2)
	})
}
