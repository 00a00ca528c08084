package archive_test

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// The manual says that history reads the last hour by default. No change is lost in either archive.
func TestHistoryReadsTheLastHour(t *testing.T) {
	t.Run("the archiver was stopped for three minutes", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			w.start()
			w.work(2)
			w.cluster.put("config", "good", 0)
			w.work(2)
			w.stop()
			w.cluster.put("config", "bad", 0)
			w.pass(3 * time.Minute)
			w.start()
			w.work(5)
			all := w.history("config", archive.Query{Since: new(archive.Number(w.oldestRestorable()))})
			if got := w.history("config", archive.Query{}); got != all {
				t.Errorf("the default range has the rows %q, and the last four minutes have %q", got, all)
			}
		})
	})
	t.Run("two archivers whose clocks differ by 3 s", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			w.start()
			w.pass(time.Second)
			w.startWith(func() time.Time { return time.Now().Add(3 * time.Second) })
			for i := range 60 {
				if i == 10 || i == 20 {
					w.cluster.put("config", map[int]string{10: "good", 20: "bad"}[i], 0)
				}
				w.cluster.put("other", "x", 0)
				w.pass(time.Second / 2)
			}
			all := w.history("config", archive.Query{Since: new(archive.Number(w.oldestRestorable()))})
			if got := w.history("config", archive.Query{}); got != all {
				t.Errorf("the default range has the rows %q, and the last 30 s have %q", got, all)
			}
		})
	})
}

// cp, scp and sftp write under the final name. The manual says that any tool can copy an archive.
func TestFollowerWaitsForAFileThatIsBeingCopied(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		c, mirror := w.caughtUp(), w.target.copy()
		c.follow(mirror, true)
		defer c.stop()
		w.work(1)
		w.stop()
		name := w.target.last(".changes")
		whole := w.target.files[name]
		mirror.change(func() { mirror.files[name] = whole[:len(whole)/2] })
		w.pass(2 * time.Second)
		mirror.change(func() { mirror.files[name] = whole })
		w.pass(w.MaxLag)
		if err := c.exit(); err != nil || !c.isCurrent() {
			t.Errorf("the follower has ended: %v", err)
		}
	})
}

// A consumer that moves to a copy of its archive, which is a few seconds behind, must not go back in time.
func TestCursorAheadOfACopy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		mirror := w.target.copy()
		w.work(2)
		w.stop()
		c := w.caughtUp()
		before := c.number
		c.follow(mirror, true)
		defer c.stop()
		w.pass(2 * time.Second)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.number < before {
			t.Errorf("the copy went back from number %d to %d at once: %s", before, c.number, strings.Join(c.warnings, "; "))
		}
	})
}

// The range is not complete: --until names a restore point, and the changes that lead to it are lost for good.
func TestUntilAFullBackupBehindAGap(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		c := w.caughtUp()
		w.stop()
		w.cluster.put("first", "overwritten", 0)
		w.cluster.trim(0, 1, 2, 3)
		w.cluster.change(func() { w.cluster.tooOld = true })
		w.start() // it gets 410, and stores a full backup
		w.stop()
		full := numberOf(w.target.last(".backup"))
		err := c.read(t.Context(), w.target, archive.Query{Until: archive.Number(full), Initial: true})
		if c.number != full && !errors.As(err, new(*archive.GapError)) {
			t.Errorf("--until %d ends at number %d with the error %v", full, c.number, err)
		}
	})
}

// The follower runs all the time, and restarts within a second.
func TestCursorOfAnIdleCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery, w.Keep = 10*time.Minute, 20*time.Minute
		w.start()
		w.work(2)
		c := w.caughtUp()
		c.follow(w.target, false)
		w.pass(time.Hour)
		c.stop()
		if err := c.read(t.Context(), w.target, archive.Query{}); err != nil {
			t.Errorf("after a restart: %v", err)
		}
	})
}

// The target is the top of a bucket that also has other objects. pages counts requests as a bucket gets them.
func TestPollsIgnoreForeignObjects(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		c, counted := w.caughtUp(), &pages{memory: w.target}
		w.target.change(func() {
			for i := range 20_000 {
				w.target.files[fmt.Sprint("logs/", i)] = nil
			}
		})
		c.follow(counted, false)
		defer c.stop()
		w.pass(time.Second / 2)
		counted.requests.Store(0)
		w.pass(10 * time.Second)
		if n := counted.requests.Load(); n > 2*10 {
			t.Errorf("%d requests in 10 s", n)
		}
	})
}

// A real gap within the last hour has a row, and the range has its ends.
func TestHistoryAcrossAGap(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.cluster.put("config", "good", 0)
		w.work(2)
		w.loseChanges()
		w.cluster.put("config", "bad", 0)
		w.work(2)
		var since, until uint64
		got := w.history("config", archive.Query{Selected: func(a, b archive.File) { since, until = a.Number, b.Number }})
		if got != "good? gap bad?" || since != w.oldestRestorable() || until != numberOf(w.target.last(".changes")) {
			t.Errorf("rows %q, from number %d to %d", got, since, until)
		}
	})
}

// loseChanges replaces the archiver by one that must begin with a full backup, which no changes lead to.
func (w *world) loseChanges() {
	w.stop()
	w.cluster.put("first", "overwritten", 0)
	w.cluster.trim(0, 1, 2, 3)
	w.cluster.change(func() { w.cluster.tooOld = true })
	w.start()
}

func TestHistoryOfTimesWithoutARestorePoint(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		began := time.Now()
		w.start()
		w.cluster.put("k", "a", 0)
		w.work(2)
		w.stop()
		previous := numberOf(w.target.last(".changes"))
		w.cluster.put("k", "b", 0)
		w.pass(10 * time.Minute)
		w.start()
		w.cluster.put("k", "c", 0)
		w.work(2)
		at := func(d time.Duration) *archive.When { return new(archive.At(began.Add(d))) }
		for _, tt := range []struct {
			query         archive.Query
			rows, warning string
		}{
			{archive.Query{Since: at(time.Second)}, "a? b c", ""},
			{archive.Query{Since: at(-24 * time.Hour)}, "a? b c", "starts at 2000-01-01T00:00:00.000Z (number 1), the archive's first"},
			{archive.Query{Since: at(time.Minute)}, "c?", fmt.Sprint("For the changes up to it, give --since ", previous)},
			{archive.Query{Since: at(time.Minute), Initial: true}, "b c", "starts at 2000-01-01T00:10:04"},
			{archive.Query{Until: *at(time.Minute)}, "a?", "ends at 2000-01-01T00:00:04"},
			{archive.Query{Until: *at(time.Hour)}, "a? b c", "ends at 2000-01-01T00:10:08"},
		} {
			warning := ""
			tt.query.Warn = func(err error) { warning += err.Error() }
			if got := w.history("k", tt.query); got != tt.rows || !strings.Contains(warning, tt.warning) || warning != "" && tt.warning == "" {
				t.Errorf("rows %q and the warning %q, want %q and %q", got, warning, tt.rows, tt.warning)
			}
		}
		// A copy that began later than it was asked to would lack changes.
		err := w.newConsumer("").read(t.Context(), w.target, archive.Query{Since: at(time.Minute)})
		if !errors.Is(err, archive.ErrNoMoment) || !strings.Contains(err.Error(), "give --since one of these") {
			t.Errorf("changes since a time without a restore point: %v", err)
		}
	})
}

// Whichever file is incomplete, a follower waits while it grows, and for --max-lag after that.
func TestFollowerWaitsWhileAFileGrows(t *testing.T) {
	for _, suffix := range []string{".changes", ".backup", "archive.json"} {
		for _, completes := range []bool{true, false} {
			inWorld(t, func(t *testing.T, w *world) {
				w.start()
				w.work(2)
				w.stop()
				c, name := w.newConsumer(""), w.target.last(suffix)
				whole, steps := w.target.files[name], 4
				if suffix == "archive.json" { // it is too small to grow in steps
					steps = 1
				}
				store := func(content []byte) { w.target.change(func() { w.target.files[name] = content }) }
				store(nil)
				c.follow(w.target, true)
				defer c.stop()
				for i := range steps {
					store(whole[:len(whole)*i/steps])
					w.pass(w.MaxLag - 5*time.Second)
				}
				if err := c.exit(); err != nil {
					t.Fatalf("%s: the follower has ended early: %v", suffix, err)
				}
				if completes {
					store(whole)
				}
				w.pass(10 * time.Second)
				if err := c.exit(); c.isCurrent() != completes || !completes && !strings.Contains(fmt.Sprint(err), name) {
					t.Errorf("%s, completed: %v: the follower is at number %d: %v", suffix, completes, c.number, err)
				}
			})
		}
	}
}

func TestFollowerExitsAtLastingDamage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		c := w.caughtUp()
		w.work(1)
		name := w.target.last(".changes")
		w.target.damage(name)
		c.follow(w.target, true)
		defer c.stop()
		w.work(32)
		if err := c.exit(); !strings.Contains(fmt.Sprint(err), name) {
			t.Errorf("after --max-lag: %v", err)
		}
	})
}

// The copy is behind for longer than --max-lag, and then gets its files in the wrong order.
func TestCursorWaitsForACopy(t *testing.T) {
	for _, initial := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start()
			w.work(2)
			mirror := w.target.copy()
			w.work(2)
			c := w.caughtUp()
			before := c.number
			if err := c.read(t.Context(), mirror, archive.Query{Initial: initial}); !errors.As(err, new(*archive.GapError)) || c.number != before {
				t.Errorf("without Follow: number %d: %v", c.number, err)
			}
			c.follow(mirror, initial)
			defer c.stop()
			w.work(2)
			w.stop()
			w.pass(3 * w.MaxLag)
			if warned := c.warned(); len(warned) == 0 || !strings.Contains(warned[0], "ends before the file of the cursor") {
				t.Errorf("warnings %q", warned)
			}
			last := w.target.last(".changes")
			mirror.change(func() { mirror.files[last] = w.target.files[last] })
			w.pass(w.MaxLag / 2)
			mirror.change(func() { maps.Copy(mirror.files, w.target.files) })
			w.pass(2 * time.Second)
			if err := c.exit(); err != nil || !c.isCurrent() || c.resets != 1 {
				t.Errorf("the follower is at number %d, after %d resets: %v", c.number, c.resets, err)
			}
		})
	}
}

// After a rollback, a new archive may begin with the number of a cursor, or stay below it.
func TestCursorInANewArchiveThatHasNotPassedIt(t *testing.T) {
	for _, puts := range []int{0, 3} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start()
			w.work(1)
			c := w.caughtUp()
			w.stop()
			ids := w.cluster.cuts
			w.cluster = newCluster("shop")
			w.cluster.cuts = ids
			w.target.change(func() { clear(w.target.files) })
			for i := range puts {
				w.cluster.put(fmt.Sprint("other/", i), "history", 0)
			}
			if same := w.cluster.position().Number() == c.number; same != (puts > 0) {
				t.Fatalf("the cursor has number %d", c.number)
			}
			w.start()
			if err := c.read(t.Context(), w.target, archive.Query{Initial: true}); err != nil || c.resets != 2 {
				t.Errorf("%d resets: %v", c.resets, err)
			}
		})
	}
}

// New restore points must not make the follower forget what its polls cost.
func TestBusyPollsBesideForeignObjects(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		c, counted := w.caughtUp(), &pages{memory: w.target}
		w.target.change(func() {
			for i := range 9000 {
				w.target.files[fmt.Sprint("logs/", i)] = nil
			}
		})
		c.follow(counted, false)
		defer c.stop()
		w.work(30)
		if n := counted.requests.Load(); n > 2*60 || c.commits < 25 {
			t.Errorf("%d requests in 60 s, for %d restore points", n, c.commits)
		}
	})
}
