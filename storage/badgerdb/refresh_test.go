package badgerdb

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/rot"
)

// A running engine has the list of its tables in memory. Damage to MANIFEST must not outlast commits, a scrub and a clean stop.
func TestBitInTheManifestOfARunningEngineIsMended(t *testing.T) {
	for _, upgraded := range []bool{false, true} {
		t.Run(fmt.Sprint("upgraded ", upgraded), func(t *testing.T) {
			rot.Each(t, func(t *testing.T, kind rot.Kind) {
				c := quiet(t.TempDir())
				c.Salvage = true
				e, err := Open(c)
				if must(t, err); upgraded {
					must(t, e.Raise(feature.LargeEngines))
				}
				must(t, e.WriteAll(writesOf(0, 10, 'a')))
				must(t, kind.File(filepath.Join(c.Dir, manifestName), 17))
				for range 20 {
					must(t, e.WriteAll(writesOf(0, 10, 'b')))
				}
				must(t, e.Scrub(t.Context(), nil))
				must(t, e.Salvage())
				must(t, e.Close())
				e, err = Open(c)
				must(t, err)
				must(t, e.Close())
			})
		})
	}
}

func TestScrubAndCloseEachMendWhatOnlyOpenReads(t *testing.T) {
	rot.Each(t, func(t *testing.T, kind rot.Kind) {
		l := newLayeredIn(t, 256, true)
		must(t, l.RecordLost(keyRange(1, 2)))
		for _, mend := range []func() error{func() error { return l.Scrub(t.Context(), nil) }, l.Close} {
			for _, name := range []string{manifestName, lostName, stateName} {
				must(t, kind.File(filepath.Join(l.dir, name), 14))
			}
			must(t, mend())
			dir, after := t.TempDir(), *l
			must(t, os.CopyFS(dir, os.DirFS(l.dir)))
			after.Engine = openLikeANode(t, dir, newOSFS())
			if lost := after.expectOnlyLostFails(t); len(lost) != 1 {
				t.Errorf("lost: %q", lost)
			}
		}
	})
}

func TestScrubAndCloseNeedNoSpace(t *testing.T) {
	tr := newTrial(t)
	tr.must(tr.Raise(feature.LargeEngines))
	full := func(op memfs.Op, name string) error {
		if op == memfs.OpCreate && filepath.Ext(name) == ".tmp" {
			return syscall.ENOSPC
		}
		return nil
	}
	tr.write(0, 4, 'b')
	tr.write(0, 3, 'c')
	tr.disk.before = full
	tr.must(tr.Scrub(t.Context(), nil))
	tr.disk.before = nil
	tr.write(0, 2, 'd')
	tr.disk.before = full
	tr.must(tr.close())
	tr.must(tr.open())
	tr.expect(tr.look())
	tr.must(tr.close())
}

func TestRaiseNeedsNoSpace(t *testing.T) {
	tr := newTrial(t)
	tr.must(tr.RecordLost(keyRange(1, 2)))
	tr.disk.before = func(op memfs.Op, _ string) error {
		if op == memfs.OpCreate {
			return syscall.ENOSPC
		}
		return nil
	}
	tr.must(tr.Raise(feature.Newest))
	tr.disk.before = nil
	tr.write(0, 1, 'b')
	tr.must(tr.close())
	tr.must(tr.open())
	if lost := tr.tree.currentLosses(); len(lost) != 1 || lost[0].origin != noTable {
		t.Errorf("lost: %v", lost)
	}
	tr.must(tr.close())
}

func TestScrubBesideCommitsAndClose(t *testing.T) {
	c := quiet(t.TempDir())
	for round := range 10 {
		e, err := Open(c)
		must(t, err)
		if e.Commits() != uint64(round) || len(e.Lost()) != round {
			t.Errorf("round %d: %d commits, lost %q", round, e.Commits(), e.Lost())
		}
		var scrubs sync.WaitGroup
		scrubs.Go(func() {
			for e.usable() == nil {
				_ = e.Scrub(t.Context(), nil) // Close may end it
			}
		})
		must(t, e.Raise(feature.Newest))
		must(t, e.WriteAll(writesOf(0, 4, 'a')))
		must(t, e.RecordLost(keyRange(2*round, 2*round+1)))
		must(t, e.Sync())
		must(t, e.Close())
		scrubs.Wait()
	}
}
