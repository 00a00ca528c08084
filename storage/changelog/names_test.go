package changelog_test

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/command"
)

// keyAt returns the key that an entry changes, "" for none. No two have the same, so none can stand in for a lost one.
func keyAt(p ring.PartitionID, index uint64) string {
	if index%4 == 0 {
		return ""
	}
	return fmt.Sprint(p, "/", index)
}

// batchOf returns the changes of the entries in (from, through].
func batchOf(p ring.PartitionID, from, through uint64, valueBytes int) change.Batch {
	r, value := change.NewRecorder(from), make([]byte, valueBytes)
	for index := from + 1; index <= through; index++ {
		if key := keyAt(p, index); key != "" {
			r.Begin(new(command.Command))
			r.Put(index, []byte(key), command.Version(index), value, 0)
		}
	}
	return r.Take(p, through)
}

// namer is a log of two partitions, and its clock.
type namer struct {
	t       tb
	dir     string
	log     *changelog.Log
	now     time.Time
	applied [2]uint64
}

const namerBytes = 32 << 10

func newNamer(t tb, dir string) *namer {
	n := &namer{t: t, dir: dir, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	n.open()
	return n
}

func (n *namer) open() {
	var err error
	n.log, err = changelog.Open(n.dir, changelog.Options{MaxBytes: namerBytes, SegmentBytes: namerBytes / 8})
	must(n.t, err)
	for p, applied := range n.applied {
		n.log.SetApplied(ring.PartitionID(p), applied)
	}
}

func (n *namer) restart() {
	must(n.t, n.log.Close())
	n.open()
}

// write applies some entries, which take about 1 KiB each.
func (n *namer) write(p ring.PartitionID, entries uint64) {
	n.log.Write([]change.Batch{batchOf(p, n.applied[p], n.applied[p]+entries, 1300)})
	n.log.Publish()
	n.applied[p] += entries
}

// work writes to both partitions in each of some rounds, and keeps the names.
func (n *namer) work(rounds int, pause time.Duration) {
	for range rounds {
		n.write(0, 2)
		n.write(1, 1)
		n.now = n.now.Add(pause)
		must(n.t, n.log.KeepNames(n.now, math.MaxInt64))
	}
}

// has reports whether the log names the changes in (after, upTo]. It fails if the log omits one.
func (n *namer) has(p ring.PartitionID, after, upTo uint64) bool {
	n.t.Helper()
	promised := n.log.CheckNames(p, after) == nil
	for after < upTo {
		keys, through, err := n.log.Names(p, after, upTo, 100)
		if errors.Is(err, changelog.ErrCompacted) && !promised {
			return false
		} else if err != nil || through <= after || through > upTo {
			n.t.Fatalf("partition %d from %d to %d: through %d, %v", p, after, upTo, through, err)
		}
		for after++; after <= through; after++ {
			if want := keyAt(p, after); want != "" && !slices.ContainsFunc(keys, func(key []byte) bool { return string(key) == want }) {
				n.t.Fatalf("the names up to %d lack %s: %q", through, want, keys)
			}
		}
		after = through
	}
	return promised
}

func (n *namer) hasAll() bool { return n.has(0, 0, n.applied[0]) && n.has(1, 0, n.applied[1]) }

func (n *namer) filesOfNames() (files []string, size int64) {
	files, _ = filepath.Glob(filepath.Join(n.dir, "names", "*"))
	for _, name := range files {
		info, err := os.Stat(name)
		must(n.t, err)
		size += info.Size()
	}
	return files, size
}

// TestNamesAreCompleteOrRefused shows that no crash, damage, new state or failure to keep up makes the log omit a key.
func TestNamesAreCompleteOrRefused(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp("", "changelog") //nolint:usetesting // rapid's T has no directory
		must(t, err)
		defer os.RemoveAll(dir)
		n := newNamer(t, dir)
		for range 12 {
			n.work(rapid.IntRange(0, 8).Draw(t, "rounds"), rapid.SampledFrom([]time.Duration{0, time.Minute}).Draw(t, "pause"))
			n.fault(t, ring.PartitionID(rapid.IntRange(0, 1).Draw(t, "partition")))
			for p, applied := range n.applied {
				for after := range applied {
					n.has(ring.PartitionID(p), after, min(after+3, applied))
				}
			}
		}
		must(t, n.log.Close())
	})
}

func (n *namer) fault(t *rapid.T, p ring.PartitionID) {
	switch rapid.SampledFrom([]string{"restart", "ahead", "behind", "snapshot", "move", "damage", "late", "shrink", "full"}).Draw(t, "fault") {
	case "restart":
		n.restart()
	case "ahead": // the engine has lost its last batches
		n.applied[p] -= rapid.Uint64Range(0, n.applied[p]).Draw(t, "lost")
		n.restart()
	case "behind":
		n.applied[p]++
		n.restart()
	case "snapshot":
		n.log.SetApplied(p, 0)
		n.applied[p]++
		n.log.SetApplied(p, n.applied[p])
	case "move":
		n.log.Forget(p)
		n.applied[p]++
		n.log.SetApplied(p, n.applied[p])
	case "damage":
		n.damage(t)
		n.restart()
	case "late":
		for range rapid.IntRange(1, 20).Draw(t, "batches") {
			n.write(p, 3)
		}
	case "shrink":
		n.log.Shrink(0)
		n.log.Shrink(namerBytes / 4)
	case "full":
		n.log.DropNames()
	}
}

// damage flips a bit of a file of either log, cuts it, or removes it.
func (n *namer) damage(t *rapid.T) {
	files, _ := filepath.Glob(filepath.Join(n.dir, rapid.SampledFrom([]string{"", "names"}).Draw(t, "log"), "*.changes"))
	if len(files) == 0 {
		return
	}
	path := rapid.SampledFrom(files).Draw(t, "file")
	b, err := os.ReadFile(path)
	must(t, err)
	switch at := rapid.IntRange(0, len(b)).Draw(t, "offset"); {
	case at == len(b):
		must(t, os.Remove(path))
	case rapid.Bool().Draw(t, "cut"):
		must(t, os.Truncate(path, int64(at)))
	default:
		b[at] ^= 1
		must(t, os.WriteFile(path, b, 0o600))
	}
}

func TestNamesOutlastValuesAndRestarts(t *testing.T) {
	n := newNamer(t, t.TempDir())
	defer func() { must(t, n.log.Close()) }()
	for range 5 {
		n.work(30, time.Second)
		if n.restart(); !n.hasAll() || n.log.Check(0, 0) == nil {
			t.Fatalf("at %v the names are gone, or the values are not", n.applied)
		}
	}
	must(t, n.log.KeepNames(n.now, 0))
	n.log.Shrink(0)
	if n.log.Shrink(0); !n.hasAll() || n.log.Check(0, n.applied[0]-10) == nil {
		t.Error("after Shrink the names are gone, or the values are not")
	}
}

// TestNamesDoNotBridgeANewState has an entry that changes keys without naming them, as the end of a restore does.
func TestNamesDoNotBridgeANewState(t *testing.T) {
	n := newNamer(t, t.TempDir())
	defer func() { must(t, n.log.Close()) }()
	n.work(21, 0)
	replaced := n.applied[0]
	n.log.SetApplied(0, 0)
	n.log.SetApplied(0, replaced)
	n.work(30, 0)
	if n.has(0, replaced-1, n.applied[0]) || !n.has(0, replaced, n.applied[0]) {
		t.Error("the names do not begin with the new state")
	}
}

// TestNamesOfReplacedEntries has a replica whose entries conflict with its leader's, as after a node was put back to an old disk. A
// snapshot replaces its state, and other entries follow under indexes that the log has had before.
func TestNamesOfReplacedEntries(t *testing.T) {
	const common, replaced = 4, 30
	for _, rounds := range []int{0, 5, 30} { // until the snapshot, the replaced entries may get names, or leave the first log
		for _, restart := range []bool{false, true} {
			n := newNamer(t, t.TempDir())
			other := batchOf(1, 0, replaced, 200)
			other.Partition = 0
			n.log.Write([]change.Batch{other})
			n.log.Publish()
			for range rounds {
				n.write(1, 4)
				must(t, n.log.KeepNames(n.now, math.MaxInt64))
			}
			n.log.SetApplied(0, 0)
			n.applied[0] = common
			n.log.SetApplied(0, common)
			n.write(0, replaced/3)
			n.log.Write([]change.Batch{batchOf(0, n.applied[0], replaced, 0)})
			n.log.Publish()
			if n.applied[0] = replaced; restart {
				n.restart()
			}
			if n.work(30, 0); !n.has(0, common, n.applied[0]) {
				t.Errorf("%d rounds, restart %v: the names have a gap", rounds, restart)
			}
			must(t, n.log.Close())
		}
	}
}

func TestNamesAreBounded(t *testing.T) {
	n := newNamer(t, t.TempDir())
	defer func() { must(t, n.log.Close()) }()
	n.work(1500, 0)
	if _, size := n.filesOfNames(); size > namerBytes/2+100 || n.hasAll() || !n.has(0, n.applied[0]-500, n.applied[0]) {
		t.Errorf("the names have %d bytes, or not the newest keys alone", size)
	}
	n.work(200, time.Minute)
	if !n.has(0, n.applied[0]-2*60, n.applied[0]) || n.has(0, n.applied[0]-2*90, n.applied[0]) {
		t.Error("the names do not cover an hour, or cover an hour and a half")
	}
	for name, leave := range map[string]func(){
		"a slow pace": func() { n.work(30, 20*time.Minute) },
		"a restart": func() {
			n.now = n.now.Add(76 * time.Minute)
			n.restart()
			must(t, n.log.KeepNames(n.now, 0))
			n.work(30, time.Hour)
		},
		"a clock set back": func() { n.now = n.now.AddDate(-1, 0, 0); must(t, n.log.KeepNames(n.now, math.MaxInt64)) },
		"DropNames":        func() { n.log.DropNames() },
	} {
		n.work(30, time.Second)
		before, _ := n.filesOfNames()
		leave()
		if after, _ := n.filesOfNames(); len(before) == 0 || len(after) > 0 {
			t.Errorf("%d files of names before %s, %d after it", len(before), name, len(after))
		}
	}
}

func TestNamesAreKeptAfterAFailure(t *testing.T) {
	n := newNamer(t, t.TempDir())
	defer func() { must(t, n.log.Close()) }()
	obstacle := filepath.Join(n.dir, "names")
	must(t, os.WriteFile(obstacle, nil, 0o600))
	for range 6 {
		n.write(0, 4)
	}
	if err := n.log.KeepNames(n.now, 0); err == nil {
		t.Error("no error without a directory")
	}
	must(t, os.Remove(obstacle))
	if n.work(30, 0); !n.hasAll() {
		t.Error("the names have a gap")
	}
}

// TestNamesBesideAWriter is for the race detector.
func TestNamesBesideAWriter(t *testing.T) {
	n := newNamer(t, t.TempDir())
	done := make(chan struct{})
	var keeper sync.WaitGroup
	keeper.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-n.log.Filled():
				if err := n.log.KeepNames(n.now, math.MaxInt64); err != nil {
					t.Error(err)
				}
			}
		}
	})
	for range 500 {
		n.write(0, 2)
		_, _, _ = n.log.Names(0, n.applied[0]/2, n.applied[0], 1000)
	}
	close(done)
	keeper.Wait()
	for after := range n.applied[0] {
		n.has(0, after, after+1)
	}
	must(t, n.log.Close())
}

// BenchmarkKeepNames copies the names of changes with values of 100 bytes in 64 partitions; an operation is one change.
func BenchmarkKeepNames(b *testing.B) {
	l, err := changelog.Open(b.TempDir(), changelog.Options{})
	must(b, err)
	batch := make([]change.Batch, 64)
	for from, done := uint64(0), 0; done < b.N; from, done = from+4, done+3*len(batch) {
		b.StopTimer()
		for p := range batch {
			batch[p] = batchOf(ring.PartitionID(p), from, from+4, 100)
		}
		l.Write(batch)
		l.Publish()
		b.StartTimer()
		must(b, l.KeepNames(time.Now(), 0))
	}
	must(b, l.Close())
}
