package archive_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/rot"
)

// The full backup before and all changes since are intact, so the latest moment is not lost.
func TestDamagedFullBackupIsPassed(t *testing.T) { rot.Each(t, damagedFullBackupIsPassed) }

func damagedFullBackupIsPassed(t *testing.T, kind rot.Kind) {
	inWorld(t, func(t *testing.T, w *world) {
		w.Interval, w.MaxLag = 10*time.Minute, 20*time.Minute
		w.start()
		w.work(47 * 6)
		w.stop()
		w.hasFulls(2)
		newest := w.target.names(".backup")[1]
		damaged := slices.Clone(w.target.files[newest])
		kind.Apply(damaged, len(damaged)/2)

		delete(w.target.files, newest)
		w.isCurrent() // without the file, nothing is lost

		w.target.files[newest] = damaged
		m, err := w.open().Moment(archive.When{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Check(t.Context(), nil); err != nil {
			t.Errorf("%s can be restored from the older full backup, but: %v", archive.FormatTime(m.Time), err)
		}
		w.restore(archive.When{})
	})
}

// withEachDamage plays with a flipped bit and with a sector of zeros, each with and without encryption.
func withEachDamage(t *testing.T, play func(t *testing.T, w *world, damage func(name string))) {
	for _, kind := range rot.Kinds() {
		for _, encrypted := range []bool{false, true} {
			t.Run(fmt.Sprint(kind, ", encrypted ", encrypted), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					if encrypted {
						w.key = newKey(t)
					}
					w.cluster.put("session", "x", time.Hour)
					play(t, w, func(name string) { kind.Apply(w.target.files[name], len(w.target.files[name])-5) })
				})
			})
		}
	}
}

// The files of the other tests are smaller than a sector.
func TestDamageInEachSectorOfAFullBackup(t *testing.T) {
	for _, key := range []*archive.Key{nil, newKey(t)} {
		inWorld(t, func(t *testing.T, w *world) {
			noise := make([]byte, 4*rot.SectorBytes)
			rand.NewChaCha8([32]byte{}).Read(noise)
			w.cluster.put("noise", string(noise), 0)
			w.key, w.FullEvery = key, 10*time.Second
			w.start()
			w.work(7)
			w.stop()
			want, name := w.restore(archive.When{}), w.target.names(".backup")[1]
			good := w.target.files[name]
			for _, kind := range rot.Kinds() {
				for at := 0; at < len(good); at += rot.SectorBytes {
					w.target.files[name] = slices.Clone(good)
					kind.Apply(w.target.files[name], at)
					problems, _ := w.open().Verify(t.Context(), nil)
					if got := w.restore(archive.When{}); !got.at.Equal(want.at) || len(problems) != 1 {
						t.Errorf("%s at %d: latest is of %v, want %v; verify finds %v", kind, at, got.at, want.at, problems)
					}
				}
			}
		})
	}
}

func TestSeveralDamagedFullBackups(t *testing.T) {
	withEachDamage(t, func(t *testing.T, w *world, damage func(string)) {
		w.FullEvery = 10 * time.Second
		w.start()
		w.work(12)
		w.stop()
		want, fulls := w.restore(archive.When{}), w.target.names(".backup")
		damage(fulls[1])
		damage(fulls[2])
		if got := w.restore(archive.When{}); !got.at.Equal(want.at) {
			t.Errorf("latest is of %v, want %v", got.at, want.at)
		}
		if problems, _ := w.open().Verify(t.Context(), nil); len(problems) != 2 {
			t.Errorf("verify: %v", problems)
		}
		damage(fulls[0])
		if m, _, err := w.extract(archive.When{}); err == nil || len(m.Damaged) != 3 {
			t.Errorf("without a full backup: %v, %v", m.Damaged, err)
		}
	})
}

func TestSecondArchiverStandsIn(t *testing.T) {
	for name, step := range map[string]time.Duration{"other numbers": time.Second, "same numbers": 2 * time.Second} {
		t.Run(name, func(t *testing.T) {
			withEachDamage(t, func(t *testing.T, w *world, damage func(string)) {
				w.start()
				w.pass(time.Second)
				w.start()
				for i := range 20 {
					w.cluster.put(fmt.Sprint("key", i%3), fmt.Sprint(i), 0)
					w.pass(step)
				}
				w.stop()
				names := w.target.names(".changes")
				for i := 2; i < len(names)-1; i += 3 {
					damage(names[i])
				}
				if step == w.Interval {
					damage(names[len(names)-1])
				}
				if got := w.restore(archive.When{}); got.keys["key1"].value != "19" {
					t.Errorf("latest has %v", got.keys)
				}
			})
		})
	}
}

func TestDamagedRevocationIsNotLeftOut(t *testing.T) {
	withEachDamage(t, func(t *testing.T, w *world, damage func(string)) {
		w.cluster.tokens = []string{"token"}
		w.start()
		w.work(1)
		w.cluster.change(func() { w.cluster.tokens = nil })
		w.pass(w.Interval)
		w.stop()
		last := w.target.names(".changes")[1]
		damage(last)
		w.offers(t, archive.Number(numberOf(last)))
	})
}

func TestOfferedMomentsAvoidAllDamagedChanges(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery = 20 * time.Second
		w.start()
		w.work(12)
		w.stop()
		names := w.target.names(".changes")
		w.target.files[names[2]], w.target.files[names[5]] = nil, nil
		_, _, err := w.extract(archive.Number(numberOf(names[7])))
		wantError(t, err, backupfile.ErrEmpty, "--at 2000-01-01T00:00:04.000Z", "--at 2000-01-01T00:00:20.000Z")
	})
}

func TestUnreadableSectorIsDamage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery = 10 * time.Second
		w.start()
		w.work(7)
		w.stop()
		for cause, isDamage := range map[error]bool{syscall.EIO: true, syscall.ECONNRESET: false, io.ErrUnexpectedEOF: false} {
			w.target.unreadable = map[string]error{w.target.names(".backup")[1]: cause}
			a, err := archive.Open(t.Context(), w.target, nil)
			if err != nil {
				t.Fatal(err)
			}
			m, err := a.Moment(archive.When{})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := m.Check(t.Context(), nil); (err == nil) != isDamage || (len(m.Damaged) == 1) != isDamage {
				t.Errorf("%v: damaged %v, error %v", cause, m.Damaged, err)
			}
		}
	})
}

func TestArchiverPassesAnUnreadableLastFile(t *testing.T) {
	for _, behindGap := range []bool{false, true} {
		inWorld(t, func(_ *testing.T, w *world) {
			w.start()
			w.work(3)
			w.stop()
			names := w.target.names(".changes")
			w.target.unreadable = map[string]error{names[2]: syscall.EIO}
			if behindGap {
				delete(w.target.files, names[1])
			}
			w.start()
			w.work(2)
			w.hasFulls(2)
			w.isCurrent()
		})
	}
}

// A revocation raises no number, so the file before the damaged one stands in for it.
func TestDamagedRevocationLeavesTheTokensInDoubt(t *testing.T) {
	withEachDamage(t, func(t *testing.T, w *world, damage func(string)) {
		w.cluster.tokens = []string{"token"}
		w.start()
		w.work(1)
		w.cluster.change(func() { w.cluster.tokens = nil })
		w.pass(w.Interval)
		w.stop()
		last := w.target.names(".changes")[1]
		damage(last)
		m, err := w.open().Moment(archive.Number(numberOf(last)))
		if err != nil {
			t.Fatal(err)
		}
		if written, err := m.Write(t.Context(), io.Discard, "", nil); err != nil || !written.TokensInDoubt {
			t.Errorf("the revoked token returns without a warning: %+v, %v", written, err)
		}
	})
}
