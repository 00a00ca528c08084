package badgerdb_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
)

// oldFixture is a directory that the first release writes. A crash continues with a copy that is taken while it is open.
type oldFixture struct {
	t       *testing.T
	root    string
	crashes int
	durable map[string][]byte // the log files when they were last synced
	rng     *rand.Rand
}

func (f *oldFixture) dir() string { return filepath.Join(f.root, fmt.Sprint(f.crashes)) }

func (f *oldFixture) crash(e *badgerdb.OldEngine) error {
	from := f.dir()
	f.crashes++
	return errors.Join(copyDir(from, f.dir()), e.Close())
}

// remember records the contents of the log files, which are synced.
func (f *oldFixture) remember() error {
	ns, err := names(f.dir())
	if err != nil {
		return err
	}
	f.durable = make(map[string][]byte)
	for _, name := range ns {
		if !strings.HasSuffix(name, ".mem") {
			continue
		}
		path := filepath.Join(f.dir(), name)
		b, err := readContent(path)
		if info, gone := os.Stat(path); gone != nil || info.Size() == 0 {
			continue // removed meanwhile
		}
		if err != nil {
			return err
		}
		f.durable[name] = b
	}
	return nil
}

// powerCut copies the directory without some of the 512-byte sectors that were written to log files since their last sync.
// Badger syncs tables, manifest and state whenever it writes them.
func (f *oldFixture) powerCut(e *badgerdb.OldEngine) error {
	durable := f.durable
	if err := f.crash(e); err != nil {
		return err
	}
	ns, err := names(f.dir())
	if err != nil {
		return err
	}
	for _, name := range ns {
		if strings.HasSuffix(name, ".mem") {
			if err := f.tear(name, durable); err != nil {
				return err
			}
		}
		delete(durable, name)
	}
	for name, b := range durable { // removed files may be back
		if f.rng.IntN(2) == 0 {
			writeLog(f.t, filepath.Join(f.dir(), name), b)
		}
	}
	return nil
}

func (f *oldFixture) tear(name string, durable map[string][]byte) error {
	path := filepath.Join(f.dir(), name)
	old, known := durable[name]
	if !known && f.rng.IntN(3) == 0 {
		return os.Remove(path) // a new file, whose directory was not synced
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Size() == 0 {
		return nil // Badger empties a log before it removes it. A power loss does not undo that sector by sector.
	}
	b := torn(f.rng, old, content(f.t, path))
	return errors.Join(os.WriteFile(path, b, 0o600), os.Truncate(path, max(info.Size(), int64(len(b)))))
}

// torn returns what a power loss leaves of a file with the content now, whose content was old at the last sync.
func torn(rng *rand.Rand, old, now []byte) []byte {
	const sector = 512
	size := max(len(old), len(now))
	old, now = padded(old, size), padded(now, size)
	keep := rng.IntN(5) // keep/4 of the sectors are written
	for at := 0; at < size; at += sector {
		end := min(at+sector, size)
		if rng.IntN(4) >= keep {
			copy(now[at:end], old[at:end])
		} else if rng.IntN(20) == 0 { // an earlier write of this sector
			from := at + rng.IntN(end-at)
			copy(now[from:end], old[from:end])
		}
	}
	return now
}

func padded(b []byte, size int) []byte { return append(bytes.Clone(b), make([]byte, size-len(b))...) }

// TestPowerCutsOfOldBuilds commits as the first release did, sometimes syncs, and cuts the power. Open must find the commits up to some
// number, with all synced ones.
func TestPowerCutsOfOldBuilds(t *testing.T) {
	tier.Long(t)
	f := &oldFixture{t: t, root: t.TempDir(), rng: rand.New(rand.NewPCG(7, 8))}
	var lost, kept uint64
	last := uint64(0)
	for round := range 15 {
		w := mustOpenOld(t, f.dir())
		if err := f.remember(); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		synced := last
		for range f.rng.IntN(12) {
			commitUpTo(t, w, last+1+uint64(f.rng.IntN(9)))
			last = w.Commits()
			if f.rng.IntN(3) == 0 {
				if err := errors.Join(w.Sync(), f.remember()); err != nil {
					t.Fatal(err)
				}
				synced = last
			}
		}
		if f.rng.IntN(4) == 0 { // the next Open writes the log to a table
			if err := f.crash(w); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if err := f.powerCut(w); err != nil {
			t.Fatal(err)
		}
		found := committed(t, f.dir())
		if found < synced || found > last {
			t.Fatalf("round %d: %d commits found, %d synced, %d made", round, found, synced, last)
		}
		lost, kept = lost+last-found, kept+found-synced
		last = found
	}
	if lost == 0 || kept == 0 {
		t.Errorf("%d commits that were not synced were lost, %d kept: one kind was never seen", lost, kept)
	}
}
