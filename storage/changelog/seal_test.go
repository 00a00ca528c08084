package changelog_test

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/changelog"
)

// storedKey matches a key from keyAt with its length, which both logs store in the byte before it.
var storedKey = regexp.MustCompile(`[\x03-\x08][01]/\d+`)

// seal seals the log, and returns the last index of each partition in the sealed files.
func (n *namer) seal() (sealed [2]uint64) {
	n.log.Seal()
	return n.applied
}

// keysUpTo returns the keys of changes up to these indexes that are in a file, each after the path of that file.
func (n *namer) keysUpTo(sealed [2]uint64) (found []string) {
	must(n.t, filepath.WalkDir(n.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		for _, match := range storedKey.FindAll(b, -1) {
			length := int(match[0])
			if len(match) <= length {
				continue
			}
			key := string(match[1:][:length])
			if index, _ := strconv.ParseUint(key[2:], 10, 64); index <= sealed[key[0]-'0'] {
				found = append(found, strings.TrimPrefix(path, n.dir)+": "+key)
			}
		}
		return err
	}))
	return found
}

// expectDropped checks that the changes up to the sealed indexes are gone, and that all later ones have their names.
func (n *namer) expectDropped(sealed [2]uint64) {
	n.t.Helper()
	if left := n.keysUpTo(sealed); len(left) > 0 {
		n.t.Fatalf("sealed at %v: %d keys are left, such as %s", sealed, len(left), left[0])
	}
	for i, index := range sealed {
		p := ring.PartitionID(i)
		if !n.has(p, index, n.applied[p]) {
			n.t.Fatalf("partition %d: the names after %d are gone", p, index)
		}
		before := index - 1 // the last change follows it; Names may still step over earlier entries that changed nothing
		if keyAt(p, index) == "" {
			before--
		}
		_, readErr := n.log.Read(p, before, 100)
		_, _, namesErr := n.log.Names(p, before, n.applied[p], 100)
		for call, err := range map[string]error{
			"Read": readErr, "Names": namesErr, "Check": n.log.Check(p, before), "CheckNames": n.log.CheckNames(p, before),
		} {
			if !errors.Is(err, changelog.ErrCompacted) {
				n.t.Fatalf("%s of partition %d after index %d, sealed at %d: %v", call, p, before, index, err)
			}
		}
	}
}

// TestDropSealed seals and drops several times. In between the log gets nothing, a part of a file, or so much that the names of sealed and
// of later files are copied. A restart may come before the Seal or after the drop.
func TestDropSealed(t *testing.T) {
	rng := seed.Rand(t)
	n := newNamer(t, t.TempDir())
	defer func() { must(t, n.log.Close()) }()
	work := func() {
		rounds := []int{0, 1, 4, 20}[rng.IntN(4)]
		n.work(rounds, []time.Duration{0, time.Second, time.Minute}[rng.IntN(3)])
	}
	n.work(20, 0)
	if all := strings.Join(n.keysUpTo(n.applied), "\n"); !strings.Contains(all, "names") || !strings.Contains(all, ": 1/19") {
		t.Fatalf("the search misses keys:\n%s", all)
	}
	for range 60 {
		work()
		if rng.IntN(3) == 0 {
			n.restart()
		}
		if rng.IntN(3) == 0 { // an attempt that is given up
			n.seal()
			work()
		}
		sealed := n.seal()
		work()
		must(t, n.log.DropSealed())
		n.expectDropped(sealed)
		work()
		must(t, n.log.DropSealed())
		if rng.IntN(3) == 0 {
			n.restart()
		}
		n.expectDropped(sealed)
	}
}

// Partition 1 is idle, so no file has a record of it after the drop.
func TestReadersAtTheSealGoOn(t *testing.T) {
	for _, busy := range []uint64{0, 3} {
		n := newNamer(t, t.TempDir())
		n.work(5, 0)
		sealed := n.seal()
		if busy > 0 {
			n.write(0, busy)
		}
		must(t, n.log.DropSealed())
		expectReadable := func() {
			t.Helper()
			for i, after := range sealed {
				p := ring.PartitionID(i)
				h, err := n.log.Read(p, after, math.MaxInt)
				if err != nil || h.Through != n.applied[p] || len(h.Changes) != int(n.applied[p]-after-(n.applied[p]/4-after/4)) {
					t.Fatalf("partition %d after %d: %d changes through %d, want %d: %v", p, after, len(h.Changes), h.Through, n.applied[p], err)
				}
			}
			n.expectDropped(sealed)
		}
		expectReadable()
		n.restart()
		expectReadable()
		n.write(1, 2)
		expectReadable()
		n.restart()
		expectReadable()
		must(t, n.log.Close())
	}
}

func TestDropSealedNeedsASealSinceOpen(t *testing.T) {
	n := newNamer(t, t.TempDir())
	defer func() { must(t, n.log.Close()) }()
	n.seal()
	must(t, n.log.DropSealed()) // of an empty log
	n.work(2, 0)
	n.seal()
	n.restart()
	if err := n.log.DropSealed(); err == nil || !n.hasAll() {
		t.Errorf("DropSealed returns %v, or has dropped changes", err)
	}
}

// A directory that is not empty stands in for a file that cannot be removed.
func TestDropSealedRepeatsFailedRemovals(t *testing.T) {
	for _, sub := range []string{"", "names"} {
		for _, restart := range []bool{false, true} { // Open cannot read the file, and tries to remove it too
			n := newNamer(t, t.TempDir())
			n.work(20, 0)
			files, _ := filepath.Glob(filepath.Join(n.dir, sub, "*.changes"))
			path := files[0]
			contents, err := os.ReadFile(path)
			must(t, errors.Join(err, os.Remove(path), os.MkdirAll(filepath.Join(path, "inside"), 0o700)))
			if restart {
				n.restart()
			}
			sealed := n.seal()
			if err := n.log.DropSealed(); err == nil {
				t.Errorf("DropSealed succeeds although %s stays", path)
			}
			must(t, errors.Join(os.RemoveAll(path), os.WriteFile(path, contents, 0o600)))
			n.now = n.now.Add(time.Minute) // the next file of names gets another number
			n.work(20, 0)
			must(t, n.log.DropSealed())
			n.expectDropped(sealed)
			must(t, n.log.Close())
		}
	}
}

// The writer seals, while other goroutines copy names, drop the sealed files, and read.
func TestDropSealedBesideKeepNames(t *testing.T) {
	n := newNamer(t, t.TempDir())
	defer func() { must(t, n.log.Close()) }()
	for range 20 {
		var others sync.WaitGroup
		errs := make([]error, 2)
		others.Go(func() {
			for range 20 {
				errs[0] = errors.Join(errs[0], n.log.KeepNames(n.now, 0))
				_, _, _ = n.log.Names(0, 0, math.MaxUint64, 100) // they may be gone
			}
		})
		write := func() {
			for range 3 {
				n.write(0, 2)
				n.write(1, 2)
			}
		}
		write()
		sealed := n.seal()
		others.Go(func() { errs[1] = n.log.DropSealed() })
		write()
		others.Wait()
		must(t, errors.Join(errs...))
		n.expectDropped(sealed)
	}
}
