package archive_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func wantError(t *testing.T, err, kind error, texts ...string) {
	t.Helper()
	if !errors.Is(err, kind) || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(err.Error(), text) }) {
		t.Errorf("error: %v\nwant %q with %q", err, kind, texts)
	}
}

func TestKilledArchiverResumes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(3)
		w.stop()
		w.work(50)
		if lag := w.cluster.lag(); lag <= w.MaxLag {
			t.Errorf("the lag without an archiver is %v", lag)
		}
		w.start()
		w.isCurrent()
		w.hasSpans(1)
		w.hasFulls(1)
		if lag := w.cluster.lag(); lag > time.Second {
			t.Errorf("the lag after the start is %v", lag)
		}
	})
}

func TestArchiverResumesBeforeAMissingFile(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(6)
		w.stop()
		lost := w.target.names(".changes")[2]
		delete(w.target.files, lost)
		_, _, err := w.extract(archive.When{})
		wantError(t, err, archive.ErrNoMoment, "is missing", "can restore from")
		w.start()
		w.isCurrent()
		if w.hasFulls(2); !strings.Contains(w.log.String(), fmt.Sprintf("begins with %012d", numberOf(lost))) {
			t.Errorf("the log does not name %s:\n%s", lost, &w.log)
		}
	})
}

func TestArchiverKilledDuringItsFirstBackup(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster.fullTime = 9 * time.Second
		w.start()
		w.work(3)
		w.stop()
		if w.hasSpans(0); len(w.target.names(".changes")) != 3 || w.cluster.lag() != -1 {
			t.Errorf("during the full backup: %v, lag %v", w.target.names(""), w.cluster.lag())
		}
		w.start()
		w.work(6)
		w.isCurrent()
		w.hasSpans(1)
	})
}

func TestTwoArchivers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.pass(time.Second)
		w.start()
		for i := range 20 {
			w.cluster.put("key", fmt.Sprint(i), 0)
			w.pass(time.Second)
		}
		w.hasSpans(1)
		for _, name := range w.target.names(".changes") {
			w.restore(archive.Number(numberOf(name)))
		}
		m, _, err := w.extract(archive.When{})
		if files, _ := m.Stored(); err != nil || files > 12 {
			t.Errorf("the latest moment reads %d of %d files: %v", files, len(w.target.files), err)
		}
	})
}

func TestGapInTheChangeLog(t *testing.T) {
	gap := func(w *world, tooOld bool) (inside time.Time) {
		w.start()
		w.work(5)
		w.stop()
		w.work(5)
		inside = time.Now()
		w.work(5)
		w.cluster.trim(0, 1, 2, 3)
		w.cluster.tooOld, w.cluster.fullTime = tooOld, 7*time.Second
		w.start()
		return inside
	}
	t.Run("whole partitions", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			inside := gap(w, false)
			w.isCurrent()
			w.hasFulls(1)
			if cut := w.restore(archive.At(inside)); inside.Sub(cut.at) < 5*w.Interval {
				t.Errorf("there is a moment inside the gap: %v", cut.at)
			}
		})
	})
	t.Run("410", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			inside := gap(w, true)
			for range 3 { // the change log does not outlast the full backup
				w.work(1)
				w.cluster.trim(0, 1, 2, 3)
			}
			_, _, err := w.extract(archive.When{})
			wantError(t, err, archive.ErrNoMoment, "full backup is not complete")
			if lag := w.cluster.lag(); lag < 10*w.Interval {
				t.Errorf("the lag is %v before the full backup is complete", lag)
			}
			w.work(2)
			w.isCurrent()
			w.hasFulls(2)
			w.hasSpans(2)
			_, _, err = w.extract(archive.At(inside))
			wantError(t, err, archive.ErrNoMoment, "outside")
		})
	})
}

func TestTargetFullOrUnreachable(t *testing.T) {
	for name, fault := range map[string]func(*memory, error){
		"full":        func(m *memory, err error) { m.full = err },
		"unreachable": func(m *memory, err error) { m.unreachable = err },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.FullEvery, w.Keep = time.Minute, 0
				p := w.start()
				w.work(5)
				before := w.target.names("")
				w.target.change(func() { fault(w.target, syscall.ENOSPC) })
				w.work(150)
				if lag := w.cluster.lag(); lag < 150*w.Interval || p.exit() != nil || !slices.Equal(w.target.names(""), before) {
					t.Errorf("lag %v, exit %v, files %v", lag, p.exit(), w.target.names(""))
				}
				if log := w.log.String(); !strings.Contains(log, "in memory: no space left on device") || strings.Count(log, "\n") > 15 {
					t.Errorf("the log must name the cause, and not at each attempt:\n%s", log)
				}
				w.target.change(func() {
					if fault(w.target, nil); w.target.puts > 40 {
						t.Errorf("%d attempts in five minutes", w.target.puts)
					}
				})
				w.work(20)
				w.isCurrent()
				if lag := w.cluster.lag(); lag > w.Interval {
					t.Errorf("the lag stays at %v", lag)
				}
			})
		})
	}
}

func TestTargetUnreachableFromTheStart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.target.unreachable = syscall.EHOSTUNREACH
		w.start()
		if w.work(50); w.cluster.lag() <= w.MaxLag {
			t.Errorf("the lag is %v", w.cluster.lag())
		}
		w.target.change(func() { w.target.unreachable = nil })
		w.work(20)
		w.isCurrent()
	})
}

func TestVanishedFilesAreNoMoments(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(3)
		disk := w.target.copy().files
		w.target.change(func() { w.target.files = map[string][]byte{} }) // a disk is unmounted
		if w.work(60); w.cluster.lag() <= w.MaxLag || len(w.target.names(".json")) > 0 {
			t.Errorf("without the disk: lag %v, files %v", w.cluster.lag(), w.target.names(""))
		}
		w.target.change(func() { w.target.files = disk })
		w.work(20)
		w.isCurrent()

		full := w.target.names(".backup")[0]
		w.target.change(func() { delete(w.target.files, full) })
		w.work(20)
		w.isCurrent()
	})
}

func TestAnotherHistory(t *testing.T) {
	others := map[string]func(*cluster){
		"another cluster": func(c *cluster) { c.id = "other" },
		"restored":        func(c *cluster) { c.restore = 7 },
		"put back":        func(c *cluster) { c.logs[1], c.logs[2] = nil, slices.Repeat(c.logs[2], 10) }, // the number is higher
	}
	for name, other := range others {
		for _, when := range []string{"running", "stopped", "only a full backup helps"} {
			t.Run(name+", "+when, func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					p := w.start()
					w.work(10)
					if when != "running" {
						w.stop()
					}
					if when == "only a full backup helps" {
						delete(w.target.files, w.target.names(".backup")[0])
					}
					before, reports := w.target.copy().files, len(w.cluster.reports)
					w.cluster.change(func() { other(w.cluster) })
					if when != "running" {
						p = w.start()
					}
					w.pass(w.Interval)
					wantError(t, p.exit(), archive.ErrOtherCluster, "name a new target")
					if ended := w.open().Ended; ended != (name != "another cluster") {
						t.Errorf("the archive has ended: %v", ended)
					}
					delete(w.target.files, "ended.json")
					if !maps.EqualFunc(before, w.target.copy().files, slices.Equal) {
						t.Errorf("the archiver has written: %v", w.target.names(""))
					}
					if since := w.cluster.reports[reports:]; len(since) != 1 || !strings.Contains(since[0].problem, "has ended") || since[0].lag < w.MaxLag {
						t.Errorf("the archiver must report its end, and no moment: %v", since)
					}
				})
			})
		}
	}
}

// The cluster is put back, and has passed its former indexes when the archiver returns. Only the counts can tell.
func TestPutBackAndOvertaken(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.cluster
		keys, logs := maps.Clone(c.keys), c.logs
		w.start()
		c.put("lost", "with the newer directories", 0)
		w.pass(w.Interval)
		w.stop()
		c.keys, c.logs = keys, logs
		w.work(30)
		w.start()
		_, file, err := w.extract(archive.When{})
		wantError(t, err, archive.ErrMismatch, "rolled back", "new target")
		if _, _, err := readBackup(file); err == nil {
			t.Error("what was written is a valid backup")
		}
		if problems, _ := w.open().Verify(t.Context(), nil); len(problems) != 1 {
			t.Errorf("verify: %v", problems)
		}
	})
}

func TestWallClockJumps(t *testing.T) {
	t.Run("back", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			w.cluster.put("session", "x", time.Hour)
			w.start()
			w.work(20)
			w.skew.Store(int64(-30 * time.Second))
			w.work(5)
			w.isCurrent() // the order and the TTLs hold
			twice := w.hasSpans(2)[1].From.Add(time.Second)
			_, _, err := w.extract(archive.At(twice))
			names := w.target.names(".changes")
			wantError(t, err, archive.ErrNoMoment, fmt.Sprintf("numbers %d, %d, because a clock went back", numberOf(names[5]), numberOf(names[20])))
			w.restore(archive.Number(numberOf(names[5])))
			if lag := w.cluster.lag(); lag > w.Interval {
				t.Errorf("the lag is %v", lag)
			}
		})
	})
	t.Run("forward", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			w.FullEvery, w.Keep = 20*time.Second, 5*time.Minute
			w.cluster.put("session", "x", time.Hour)
			w.start()
			w.work(25)
			w.skew.Store(int64(1000 * time.Hour))
			w.work(25)
			w.isCurrent()
			w.hasFulls(6) // none has expired
		})
	})
}

func TestRetention(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery, w.Keep = 20*time.Second, 50*time.Second
		w.start()
		w.work(101)
		span := w.hasSpans(1)[0]
		if length := span.To.Sub(span.From); length < w.Keep || length > w.Keep+2*w.FullEvery {
			t.Errorf("the archive reaches back %v", length)
		}
		w.restore(archive.At(span.From))
		if totals := w.open().Totals(); totals.Unrestorable > 0 || w.target.lists != 1+11 {
			t.Errorf("%+v; %d listings, want one at the start and one for each of 11 full backups", totals, w.target.lists)
		}
	})
}

// The files of two archivers alternate, so their times go back and forth.
func TestRetentionWithTwoClocks(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery, w.Keep = 20*time.Second, time.Minute
		w.start()
		w.pass(time.Second)
		w.startWith(func() time.Time { return w.now().Add(10 * time.Second) })
		for i := range 150 {
			w.cluster.put("key", fmt.Sprint(i), 0)
			w.pass(time.Second)
		}
		oldest := w.restore(archive.Number(numberOf(w.target.names(".backup")[0])))
		if age := time.Since(oldest.at); age < w.Keep-10*time.Second || age > w.Keep+2*w.FullEvery {
			t.Errorf("the archive reaches back %v", age)
		}
	})
}

// A request for a full backup holds writers again and again while a leader is missing. One for changes waits for it.
func TestFullBackupsWaitForTheCluster(t *testing.T) {
	fulls := func(w *world) (n int) {
		w.cluster.change(func() { n, w.cluster.fullRequests = w.cluster.fullRequests, 0 })
		return n
	}
	t.Run("unavailable", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			w.FullEvery = 10 * time.Second
			w.start()
			w.cluster.change(func() { w.cluster.refusal, w.cluster.fullRequests = api.ErrUnavailable, 0 })
			w.work(30)
			if n := fulls(w); n > 0 {
				t.Errorf("%d requests for a full backup", n)
			}
			w.cluster.change(func() { w.cluster.refusal = nil })
			w.work(1)
			w.hasFulls(2)
		})
	})
}

func TestIdleClusterStoresLittle(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		for range 100 {
			if w.pass(3 * time.Second); w.cluster.lag() > w.MaxLag/2+w.Interval {
				t.Fatalf("the lag is %v", w.cluster.lag())
			}
		}
		if files := w.target.names(".changes"); len(files) != 10 {
			t.Errorf("in five minutes: %v", files)
		}
		w.cluster.change(func() { w.cluster.tokens = []string{"new"} })
		w.pass(5 * time.Second)
		w.cluster.change(func() { w.cluster.tokens = nil }) // a revocation is a change
		w.pass(w.Interval)
		w.isCurrent()
		w.hasSpans(1)
	})
}

func TestBrokenStreamsBringAFullBackup(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.cluster.change(func() { w.cluster.breaks[false] = 2 })
		w.work(4)
		w.hasFulls(1)
		w.cluster.change(func() { w.cluster.breaks[false] = 3 })
		w.work(5)
		w.hasFulls(2)
		w.isCurrent()
	})
}

func TestLargeChangesBringAFullBackup(t *testing.T) {
	tier.Long(t)
	value := make([]byte, 4<<20)
	rand.NewChaCha8([32]byte{}).Read(value)
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		for i := range 16 {
			if w.hasFulls(1); i == 8 { // the count outlasts a restart
				w.stop()
				w.start()
			}
			w.cluster.put("large", string(value), 0)
			w.pass(w.Interval)
		}
		w.hasFulls(2)
	})
}

func TestSilentNodeIsLeft(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster.fullTime = 1000 * time.Hour
		w.start()
		w.cluster.change(func() { w.cluster.fullTime = 0 })
		w.pass(6 * time.Minute)
		w.isCurrent()
	})
}

func TestWhatEndsAnArchiver(t *testing.T) {
	for _, c := range []struct {
		name            string
		cluster, target error
		ends            bool // at the start; later none does
	}{
		{"no token", api.ErrUnauthorized, nil, true},
		{"no admin", api.ErrForbidden, nil, true},
		{"no right to the target", nil, fs.ErrPermission, true},
		{"no node", api.ErrUnavailable, nil, false},
		{"upgrade", api.ErrUpgradePending, nil, false},
		{"full target", nil, syscall.ENOSPC, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				set := func(cluster, target error) {
					w.cluster.change(func() { w.cluster.refusal = cluster })
					w.target.change(func() { w.target.full = target })
				}
				set(c.cluster, c.target)
				p := w.start()
				if w.work(3); (p.exit() != nil) != c.ends {
					t.Errorf("at the start: %v", p.exit())
				}
				w.stop()
				set(nil, nil)
				p = w.start()
				set(c.cluster, c.target)
				w.work(3)
				set(nil, nil)
				w.work(10)
				w.isCurrent()
				if w.stop(); p.err != nil {
					t.Errorf("later: %v", p.err)
				}
			})
		})
	}
}
