package archive_test

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// The service has --keep 30d. Its operator runs "ringkv archive run TARGET" by hand for a moment, to read its log.
func TestShortRunWithoutKeepDeletesNoHistory(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.Interval, w.MaxLag, w.Keep = time.Hour, 2*time.Hour, 30*24*time.Hour
		w.start()
		w.work(29*24 + 12)
		w.stop()
		before := w.hasSpans(1)[0]

		w.Keep = archive.DefaultSettings().Keep
		w.start() // a tenth of a second
		w.stop()
		if after := w.hasSpans(1)[0]; after.From.After(before.From) {
			t.Errorf("the archive reached back %v, and now %v", before.To.Sub(before.From), after.To.Sub(after.From))
		}
	})
}

// With --keep below --full-every, a start deletes the older full backup although it has stored no new one. The check at a start sees only
// the last 200 bytes of the newer one, and of an encrypted one nothing.
func TestStartKeepsTheOnlyIntactFullBackup(t *testing.T) {
	for name, encrypted := range map[string]bool{"a flipped bit": false, "encrypted and cut": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				if encrypted {
					w.key = newKey(t)
				}
				w.Interval, w.MaxLag, w.Keep = 10*time.Minute, 20*time.Minute, 6*time.Hour
				w.start()
				w.work(31 * 6)
				w.stop()
				w.hasFulls(2)
				newest := w.target.names(".backup")[1]
				damaged := slices.Clone(w.target.files[newest])
				if encrypted {
					damaged = damaged[:len(damaged)/2]
				} else {
					damaged[len(damaged)/2] ^= 1
				}
				w.target.files[newest] = damaged
				w.restore(archive.When{}) // from the older full backup

				w.start()
				w.work(6)
				if _, _, err := w.extract(archive.When{}); err != nil {
					t.Errorf("health shows %q and a lag of %v, but latest fails: %v", w.cluster.problem(), w.cluster.lag(), err)
				}
			})
		})
	}
}

// The archiver has found a full backup cut, and has taken another. Later the cut one must not count as the base of the oldest moments.
func TestPruningTakesNoCutFileForABase(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.Interval, w.MaxLag, w.Keep = 30*time.Minute, time.Hour, 156*time.Hour
		w.start()
		w.work(2 * 47)
		w.stop()
		moment := w.hasSpans(1)[0].To
		cut := w.target.names(".backup")[1]
		w.target.files[cut] = w.target.files[cut][:100]
		w.start()
		w.work(2)
		if !strings.Contains(w.log.String(), "has failed its check") {
			t.Fatalf("the archiver has not noticed:\n%s", &w.log)
		}
		for time.Since(moment) < w.Keep-2*time.Hour {
			if _, _, err := w.extract(archive.At(moment)); err != nil {
				t.Fatalf("a moment of %v ago, with --keep %v: %v", time.Since(moment), w.Keep, err)
			}
			w.work(4)
		}
	})
}

// keepFor restarts the archiver with --keep.
func (w *world) keepFor(keep time.Duration) {
	w.stop()
	w.Keep, w.KeepIsDefault = keep, false
	w.start()
}

// forgetKeep restarts the archiver without --keep, whose default is 10 minutes here.
func (w *world) forgetKeep() {
	w.stop()
	w.Keep, w.KeepIsDefault = 10*time.Minute, true
	w.start()
}

// reachesBack requires that the archive has what a --keep leaves.
func (w *world) reachesBack(keep time.Duration) {
	w.t.Helper()
	spans := w.open().Spans()
	if age := time.Since(spans[0].From); age < keep || age > keep+2*w.FullEvery {
		w.t.Errorf("the archive reaches back %v, want %v\n%s", age, keep, &w.log)
	}
}

func (w *world) keepRecords() []string {
	return slices.DeleteFunc(w.target.names(""), func(name string) bool { return !strings.HasPrefix(name, "keep-") })
}

// inMinutes has a file each minute, and a full backup every five.
func inMinutes(t *testing.T, play func(*testing.T, *world)) {
	inWorld(t, func(t *testing.T, w *world) {
		w.Interval, w.MaxLag, w.FullEvery = time.Minute, 2*time.Minute, 5*time.Minute
		play(t, w)
	})
}

func TestForgottenKeepIsThatOfTheTarget(t *testing.T) {
	inMinutes(t, func(t *testing.T, w *world) {
		w.key = newKey(t)
		for _, keep := range []time.Duration{40 * time.Minute, 25 * time.Minute, 40 * time.Minute, 0} {
			w.keepFor(keep)
			w.keepFor(keep)
			w.forgetKeep()
			w.work(55)
			w.reachesBack(keep)
		}
		if records := w.keepRecords(); len(records) != 4 {
			t.Errorf("records %v, want one for each change", records)
		}
	})
}

func TestForgottenKeepDeletesNothingOnAFullTarget(t *testing.T) {
	inMinutes(t, func(_ *testing.T, w *world) {
		w.keepFor(40 * time.Minute)
		w.work(45)
		w.target.change(func() { w.target.full = syscall.ENOSPC })
		w.forgetKeep()
		w.work(1)
		w.reachesBack(40 * time.Minute)
	})
}

func TestRunningArchiverFollowsANewKeep(t *testing.T) {
	inMinutes(t, func(_ *testing.T, w *world) {
		w.forgetKeep()
		w.work(7)
		w.Keep, w.KeepIsDefault = 40*time.Minute, false
		w.start()
		w.work(55)
		w.reachesBack(40 * time.Minute)
	})
}

// After deletions have failed for long, the archive is as long as one with another --keep. Only the record tells them apart.
func TestDefaultKeepIsRecorded(t *testing.T) {
	inMinutes(t, func(_ *testing.T, w *world) {
		w.target.locked = syscall.EHOSTUNREACH
		w.forgetKeep()
		w.work(45)
		w.target.change(func() { w.target.locked = nil })
		w.work(3)
		w.reachesBack(10 * time.Minute)
	})
}

// Release 0.5.0 has recorded no --keep.
func TestKeepOfAnOlderArchive(t *testing.T) {
	for keep, problem := range map[time.Duration]string{
		10 * time.Minute: "",
		40 * time.Minute: "old files are not deleted, because the archiver needs --keep",
	} {
		inMinutes(t, func(_ *testing.T, w *world) {
			w.keepFor(keep)
			w.work(43)
			w.stop()
			delete(w.target.files, w.keepRecords()[0])
			w.forgetKeep()
			w.work(6)
			w.reachesBack(keep)
			w.hasProblem(problem)
			w.keepFor(15 * time.Minute)
			w.work(20)
			w.reachesBack(15 * time.Minute)
			w.hasProblem("")
		})
	}
}

// The check at a start sees neither kind of damage.
func TestPruningKeepsWhatADamagedBaseNeeds(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		for _, fault := range []error{nil, syscall.ENOSPC, syscall.EDQUOT} {
			inMinutes(t, func(t *testing.T, w *world) {
				if encrypted {
					w.key = newKey(t)
				}
				w.keepFor(time.Hour)
				w.work(13)
				w.stop()
				moment, fulls := w.hasSpans(1)[0].To, w.target.names(".backup")
				damaged := slices.Clone(w.target.files[fulls[2]])
				if damaged[len(damaged)/2] ^= 1; encrypted {
					damaged = w.target.files[fulls[2]][:len(damaged)/2]
				}
				w.target.files[fulls[2]], w.target.full = damaged, fault
				w.keepFor(2 * time.Minute)
				w.work(3)
				w.restore(archive.At(moment))
				if first := w.target.names(".backup")[0]; first != fulls[1] {
					t.Errorf("encrypted %v, %v: the first full backup is %s, want %s", encrypted, fault, first, fulls[1])
				}
			})
		}
	}
}
