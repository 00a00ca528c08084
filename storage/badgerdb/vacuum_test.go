package badgerdb

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

// TestVacuumErases writes at random, with old views, restarts and canceled vacuums. Those leave hidden versions and duplicates on all
// levels. Badger must find the same contents afterwards.
func TestVacuumErases(t *testing.T) {
	tier.Long(t)
	v := newVacuumTest(t)
	v.changeEvery(1, false)
	mostLevels, compressed := 0, false
	for round := range tier.Pick(3, 6) {
		if round > 0 {
			must(t, v.upgradeAndCompress())
		}
		v.compactor.merging.Lock()
		v.compactor.policy.baseLevelBytes = []int64{8 << 10, 1 << 10, 1}[round%3] // the base level is 4, 3 or 1
		v.compactor.merging.Unlock()
		old := v.View()
		for range tier.Pick(8, 12) {
			must(t, v.WriteAll(v.randomChanges(60)))
			mostLevels = max(mostLevels, usedLevels(t, v.Engine))
			switch v.rng.IntN(10) {
			case 0:
				old.Close()
				old = v.View()
			case 1:
				old.Close()
				if err := v.cancelVacuum(1 + v.rng.Int64N(20)); !errors.Is(err, errInjected) {
					must(t, err)
				}
				old = v.View()
			}
		}
		old.Close()
		v.begin()
		v.vacuumBesideWriter()
		v.expectErased()
		compressed = compressed || slices.ContainsFunc(v.tables(), func(t *tableFile) bool { return t.compressed })
		v.restart()
	}
	must(t, v.Close())
	expectInBadger(t, v.dir, v.want)
	if mostLevels < 4 || !compressed {
		t.Errorf("at most %d levels had tables; some were compressed: %t", mostLevels, compressed)
	}
}

// Badger does not count the tombstones and hidden versions in the tables that it writes from its logs. A merge moves such a table unread.
func TestVacuumReadsTablesOfOlderBuilds(t *testing.T) {
	v := newVacuumTest(t)
	must(t, v.Close())
	old, err := OpenOld(v.dir)
	must(t, err)
	must(t, old.WriteAll([]engine.Write{v.change(1, false), v.change(2, false), v.change(3, false)}))
	must(t, old.WriteAll([]engine.Write{v.change(1, false), v.change(2, true)}))
	must(t, old.Close())
	v.open()
	v.stopMerges()
	tables := v.tables()
	must(t, v.tree.install(edit{remove: tables, add: tables, level: lastLevel - 2}))
	v.begin()
	v.vacuumAndCheck()
}

// A crash after an older build's large batch was committed leaves its file, and Open does not look at that.
func TestVacuumRemovesLeftOverFiles(t *testing.T) {
	for _, name := range []string{largeName, largeName + temporarySuffix, lostName + temporarySuffix, manifestName + temporarySuffix} {
		t.Run(name, func(t *testing.T) {
			v := newVacuumTest(t)
			must(t, v.WriteAll([]engine.Write{v.change(1, false)}))
			must(t, os.WriteFile(filepath.Join(v.dir, name), []byte(markedKey(2)), 0o600))
			v.vacuumAndCheck()
		})
	}
}

// A crash within a merge can leave a tombstone on a deeper level than the value that it hides.
func TestVacuumErasesAValueAboveItsTombstone(t *testing.T) {
	v := newVacuumTest(t)
	v.stopMerges()
	for i, level := range []int{lastLevel - 1, lastLevel} {
		must(t, v.WriteAll([]engine.Write{v.change(1, level == lastLevel), v.change(2+i, false)}))
		newest := v.tables()[:1]
		must(t, v.tree.install(edit{remove: newest, add: newest, level: level}))
	}
	v.begin()
	v.vacuumAndCheck()
}

// Salvage copies a table with its hidden versions. It may do so after Vacuum has reached the last level.
func TestVacuumBesideSalvage(t *testing.T) {
	v := newVacuumTest(t)
	v.fillWithHiddenVersions()
	tables := v.tables()
	first, last := tables[0], tables[len(tables)-2]
	must(t, v.Vacuum(t.Context(), func(VacuumProgress) {
		if first.retired.Load() && !last.retired.Load() { // Vacuum holds the lock that Salvage takes between two steps
			last.markDamaged()
			must(t, v.tree.salvageMarked(nil))
		}
	}))
	v.expectErased()
}

// stickyFS can refuse to remove tables.
type stickyFS struct {
	fileSystem
	refuses atomic.Bool
}

func (fs *stickyFS) Remove(path string) error {
	if fs.refuses.Load() && filepath.Ext(path) == tableSuffix {
		return errInjected
	}
	return fs.fileSystem.Remove(path)
}

func TestVacuumRepeatsFailedRemovals(t *testing.T) {
	for name, leave := range map[string]func(*vacuumTest){
		"replaced tables": func(v *vacuumTest) { must(v.t, v.Compact()) },
		"tables of a merge that ran out of space": func(v *vacuumTest) {
			id := v.tree.lastID.Load()
			v.compactor.free = func(string) (int64, error) {
				if v.tree.lastID.Load() > id {
					return 0, nil
				}
				return 1 << 40, nil
			}
			if err := v.Vacuum(v.t.Context(), ignoreProgress); !errors.Is(err, syscall.ENOSPC) {
				v.t.Errorf("Vacuum returns %v on a full disk", err)
			}
			v.setFree(1 << 40)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := newVacuumTest(t)
				fs := &stickyFS{fileSystem: v.fs}
				v.fs = fs
				v.restart()
				v.fill()
				fs.refuses.Store(true)
				leave(v)
				v.changeEvery(2, true)
				v.begin()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if err := v.Vacuum(ctx, ignoreProgress); !errors.Is(err, errInjected) {
					t.Fatalf("Vacuum returns %v while tables cannot be removed", err)
				}
				fs.refuses.Store(false)
				must(t, v.Vacuum(ctx, ignoreProgress))
				v.expectErased()
			})
		})
	}
}

// A Vacuum that is canceled stops within its merge, and leaves no file that the manifest does not list.
func TestVacuumIsCanceledAndRepeated(t *testing.T) {
	v := newVacuumTest(t)
	v.fill()
	for _, nth := range []int64{1, 2, 3, 6, 10} {
		id := v.tree.lastID.Load()
		if err := v.cancelVacuum(nth); !errors.Is(err, errInjected) {
			t.Fatalf("canceled at check %d: %v", nth, err)
		}
		if written := int64(v.tree.lastID.Load() - id); written > nth+stepTables {
			t.Errorf("canceled at check %d, it has written %d tables", nth, written)
		}
		files, err := listFiles(v.fs, v.dir)
		must(t, err)
		if len(files.tables) != len(v.tables()) {
			t.Errorf("canceled at check %d, it leaves %d files for %d tables", nth, len(files.tables), len(v.tables()))
		}
	}
	must(t, v.Compact()) // the cancellation does not outlast its call
	v.changeEvery(2, true)
	v.begin()
	v.vacuumAndCheck()
	id := v.tree.lastID.Load()
	v.restart()
	must(t, v.Vacuum(t.Context(), ignoreProgress))
	if now := v.tree.lastID.Load(); now > id {
		t.Errorf("with nothing to erase it has written %d tables", now-id)
	}
}

func TestVacuumFailsIfKeysAreLost(t *testing.T) {
	for name, lost := range map[string]engine.KeyRange{"with deleted keys": keyRange(0, 10), "without": keyRange(1, 2)} {
		t.Run(name, func(t *testing.T) {
			v := newVacuumTest(t)
			v.fill()
			record := sync.OnceFunc(func() { must(t, v.RecordLost(lost)) })
			if err := v.Vacuum(t.Context(), func(VacuumProgress) { record() }); !errors.Is(err, engine.ErrCorrupt) {
				t.Fatalf("Vacuum returns %v after a loss meanwhile", err)
			}
			if err := v.Vacuum(t.Context(), func(VacuumProgress) { t.Error("Vacuum begins") }); !errors.Is(err, engine.ErrCorrupt) {
				t.Fatalf("Vacuum returns %v after an earlier loss", err)
			}
			if _, err := os.Stat(filepath.Join(v.dir, lostName)); err != nil {
				t.Error(err)
			}
			must(t, v.ForgetLost(lost))
			must(t, v.Vacuum(t.Context(), ignoreProgress))
			v.expectErased()
		})
	}
}
