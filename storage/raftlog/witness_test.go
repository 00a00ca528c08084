package raftlog_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const witnessPath = dir + "/SYNCED"

// forgetWitness makes a log look as if its last records had never been synced, or as if release 0.6.0 had written it.
func forgetWitness(fs *memfs.FS) { fs.Replace(witnessPath, nil) }

func appendOne(t *testing.T, l *raftlog.Log) {
	t.Helper()
	write(t, l, func(b *raftlog.Batch) { b.Append(1, run(l.LastIndex(1)+1, 1, 1, 20)) })
}

// usedBytes returns the end of the records in the first segment.
func usedBytes(fs *memfs.FS) int { return len(bytes.TrimRight(fs.Content(segmentPath(1)), "\x00")) }

// noticesZerosFrom reports whether Open refuses a copy of the log whose first segment has only zeros from an offset on.
func noticesZerosFrom(t *testing.T, fs *memfs.FS, off int) bool {
	t.Helper()
	damaged, content := fs.Clone(), fs.Content(segmentPath(1))
	clear(content[off:])
	damaged.Replace(segmentPath(1), content)
	_, err := reopened(t, damaged)
	return err != nil
}

// After each batch of a random history, the process is killed, and each sector of each file is zeroed in turn. The history has votes,
// truncations, new segments, deleted segments, restarts and a rise of the level. A refusal leaves the files as they are.
func TestAnyZeroedSectorOfAKilledLog(t *testing.T) {
	for s := range seed.Series(t, 4) {
		rng, fs := rand.New(rand.NewPCG(s, 0)), newFS()
		opt := raftlog.Options{SegmentBytes: 4096 << rng.IntN(3), ID: 7}
		l := open(t, fs, opt)
		for term := uint64(1); term <= 40; term++ {
			var err error
			switch rng.IntN(10) {
			case 0:
				fs.Kill()
				l = open(t, fs, opt)
			case 1:
				err = l.Raise(min(l.Level()+1, feature.Newest))
			case 2:
				write(t, l, func(b *raftlog.Batch) { b.SetHardState(1, raftlog.HardState{Replica: 1, Term: term, Vote: 2}) })
			case 3:
				write(t, l, func(b *raftlog.Batch) { b.Compact(1, l.LastIndex(1)) })
				_, err = l.Reclaim(1000)
			default:
				from := max(l.FirstIndex(1), l.LastIndex(1)+uint64(rng.IntN(2)))
				write(t, l, func(b *raftlog.Batch) { b.Append(1, run(from, term, 1, 1+rng.IntN(1<<rng.IntN(14)))) })
			}
			if err != nil {
				t.Fatal(err)
			}
			zeroEachSector(t, fs, must(observe(l)), 512)
			zeroEachSector(t, fs, must(observe(l)), 4096)
		}
	}
}

func zeroEachSector(t *testing.T, fs *memfs.FS, want model, sector int) {
	t.Helper()
	for _, name := range must(fs.List(dir)) {
		path := filepath.Join(dir, name)
		intact := fs.Content(path)
		for off := 0; off < len(bytes.TrimRight(intact, "\x00")); off += sector {
			damaged, content := fs.Clone(), bytes.Clone(intact)
			clear(content[off:min(off+sector, len(content))])
			damaged.Replace(path, content)
			found, err := reopened(t, damaged)
			switch {
			case err == nil && want.diff(found) != "":
				t.Fatalf("%d zeros at %d of %s were not noticed: %s", sector, off, name, want.diff(found))
			case err != nil && path == witnessPath:
				t.Fatalf("an intact log is refused for zeros in its witness: %v", err)
			case err != nil && !bytes.Equal(damaged.Content(path), content):
				t.Fatalf("Open has changed %s before it refused %d zeros at %d", name, sector, off)
			}
		}
	}
}

func TestOnlyAVoteWaitsForTheWitness(t *testing.T) {
	fs, syncs := newFS(), 0
	l := open(t, fs, small)
	fs.Fail = func(op memfs.Op, path string) error {
		if op == memfs.OpSync && path == witnessPath {
			syncs++
		}
		return nil
	}
	state := func(s raftlog.HardState) func(*raftlog.Batch) {
		return func(b *raftlog.Batch) { b.SetHardState(1, s) }
	}
	for _, c := range []struct {
		name string
		fill func(*raftlog.Batch)
		want int
	}{
		{"a term", state(raftlog.HardState{Replica: 1, Term: 1}), 1},
		{"a vote", state(raftlog.HardState{Replica: 1, Term: 1, Vote: 2}), 1},
		{"an entry", func(b *raftlog.Batch) { b.Append(1, run(1, 1, 1, 20)) }, 0},
		{"a new segment", func(b *raftlog.Batch) { b.Append(1, run(2, 1, 1, 5000)) }, 0},
		{"a commit index", state(raftlog.HardState{Replica: 1, Term: 1, Vote: 2, Commit: 2}), 0},
		{"an empty batch after an unsynced vote", func(*raftlog.Batch) {
			var b raftlog.Batch
			b.SetHardState(1, raftlog.HardState{Replica: 1, Term: 2, Vote: 2})
			if err := l.Write(&b, false); err != nil {
				t.Fatal(err)
			}
		}, 1},
	} {
		syncs = 0
		write(t, l, c.fill)
		if syncs != c.want {
			t.Errorf("%s: %d fsyncs of the witness, want %d", c.name, syncs, c.want)
		}
	}
}

// The power fails while later writes of the witness are under way, which may tear them.
func TestVoteIsCoveredAfterAPowerCut(t *testing.T) {
	for s := range seed.Series(t, 200) {
		fs := newFS()
		l := open(t, fs, small)
		beforeVote := usedBytes(fs)
		write(t, l, func(b *raftlog.Batch) { b.SetHardState(1, raftlog.HardState{Replica: 1, Term: 1, Vote: 2}) })
		if s%2 == 0 {
			fs.Kill()
			l = open(t, fs, small)
		}
		appendOne(t, l)
		fs.Fail = func(op memfs.Op, path string) error {
			if op == memfs.OpSync && path == witnessPath {
				return errInjected
			}
			return nil
		}
		if err := l.Close(); !errors.Is(err, errInjected) {
			t.Fatal(err)
		}
		fs.Fail = nil
		fs.Crash(rand.New(rand.NewPCG(s, 0)))
		if !noticesZerosFrom(t, fs, beforeVote) {
			t.Fatalf("seed %d: the vote is lost in silence", s)
		}
	}
}

func TestWitnessThatDoesNotFitTheLog(t *testing.T) {
	t.Run("a build without a witness has continued the log", func(t *testing.T) {
		fs := newFS()
		l := open(t, fs, small)
		stale := fs.Content(witnessPath)
		for range 100 {
			appendOne(t, l)
		}
		fs.Kill()
		fs.Replace(witnessPath, stale)
		if got := open(t, fs, small).LastIndex(1); got != 100 {
			t.Errorf("%d entries, want 100", got)
		}
	})
	for name, witness := range map[string]func(*memfs.FS){
		"is missing":        func(fs *memfs.FS) { _ = fs.Remove(witnessPath) },
		"is empty":          forgetWitness,
		"is garbage":        func(fs *memfs.FS) { fs.Replace(witnessPath, bytes.Repeat([]byte{0xFF}, 30)) },
		"is of another log": func(fs *memfs.FS) { fs.Replace(witnessPath, witnessOfLog(t, 8)) },
		"has outlived all segments of a log with this ID": func(fs *memfs.FS) {
			fs.Replace(witnessPath, witnessOfLog(t, small.ID))
			_ = fs.Remove(segmentPath(1))
		},
	} {
		t.Run("it "+name, func(t *testing.T) {
			fs := newFS()
			appendOne(t, open(t, fs, small))
			fs.Kill()
			witness(fs)
			l := open(t, fs, small)
			before := usedBytes(fs)
			appendOne(t, l)
			if !noticesZerosFrom(t, fs, before) {
				t.Error("the new witness does not cover the next record")
			}
			fs.Kill()
			open(t, fs, small)
		})
	}
}

// witnessOfLog returns the witness of a longer log.
func witnessOfLog(t *testing.T, id uint64) []byte {
	other, _, _ := sampleOf(t, raftlog.Options{SegmentBytes: small.SegmentBytes, ID: id})
	return other.Content(witnessPath)
}

// A record is not acknowledged without its witness. The witness never grows, so a full disk cannot cause such a failure.
func TestFailedWriteOfTheWitnessIsFinal(t *testing.T) {
	fs := newFS()
	l := open(t, fs, small)
	size := len(fs.Content(witnessPath))
	for term := range uint64(3) {
		write(t, l, func(b *raftlog.Batch) { b.SetHardState(1, raftlog.HardState{Replica: 1, Term: term + 1}) })
	}
	if got := len(fs.Content(witnessPath)); got != size {
		t.Errorf("the witness has grown from %d to %d bytes", size, got)
	}
	fs.Fail = func(_ memfs.Op, path string) error {
		if path == witnessPath {
			return errInjected
		}
		return nil
	}
	var b raftlog.Batch
	b.Append(1, run(1, 1, 1, 20))
	if err := l.Write(&b, true); !errors.Is(err, errInjected) {
		t.Errorf("write: %v", err)
	}
	if _, err := l.Reclaim(100); !errors.Is(err, raftlog.ErrFailed) {
		t.Errorf("afterwards: %v", err)
	}
}

// slowFS is safe for concurrent use, and its fsyncs take virtual time.
type slowFS struct {
	*memfs.FS
	mu           sync.Mutex // guards the files of FS
	fsync        time.Duration
	witnessSyncs atomic.Int64
	witnessFails atomic.Bool
}

type slowFile struct {
	raftlog.File
	fs   *slowFS
	path string
}

func (fs *slowFS) Create(path string) (raftlog.File, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f, err := fs.FS.Create(path)
	return slowFile{f, fs, path}, err
}

// afterPowerCut returns what a power cut would leave now.
func (fs *slowFS) afterPowerCut(s uint64) *memfs.FS {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	left := fs.Clone()
	left.Crash(rand.New(rand.NewPCG(s, 0)))
	return left
}

func (f slowFile) WriteAt(b []byte, off int64) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return f.File.WriteAt(b, off)
}

func (f slowFile) Sync() error {
	time.Sleep(f.fs.fsync)
	if f.path == witnessPath {
		f.fs.witnessSyncs.Add(1)
		if f.fs.witnessFails.Load() {
			return errInjected
		}
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return f.File.Sync()
}

const witnessDelay = 50 * time.Millisecond

var inBackground = raftlog.Options{SegmentBytes: 32 << 10, ID: 7, WitnessDelay: witnessDelay}

// At most 16 fsyncs of the log are uncovered, and those that end during the witness's own. No write waits for that.
func TestPowerCutLeavesFewSyncsUncovered(t *testing.T) {
	const writes = 160
	for _, c := range []struct {
		fsync               time.Duration
		uncovered, maxSyncs int
	}{{100 * time.Microsecond, 18, writes / 15}, {10 * time.Millisecond, 7, writes / 5}} {
		t.Run(fmt.Sprint(c.fsync), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := &slowFS{FS: newFS(), fsync: c.fsync}
				l := open(t, fs, inBackground)
				defer l.Close()
				fs.witnessSyncs.Store(0)
				began := time.Now()
				var starts []int // of the records
				for s := range seed.Series(t, writes) {
					starts = append(starts, usedBytes(fs.afterPowerCut(s)))
					appendOne(t, l)
					if old := len(starts) - 1 - c.uncovered; old >= 0 && !noticesZerosFrom(t, fs.afterPowerCut(s), starts[old]) {
						t.Fatalf("after %d writes, the last %d are lost in silence", len(starts), c.uncovered+1)
					}
				}
				if took := time.Since(began); took != writes*c.fsync {
					t.Errorf("%d writes took %v, more than one fsync each", writes, took)
				}
				if n := int(fs.witnessSyncs.Load()); n > c.maxSyncs {
					t.Errorf("%d fsyncs of the witness, want at most %d", n, c.maxSyncs)
				}
				time.Sleep(witnessDelay + 2*c.fsync)
				for s := range seed.Series(t, 20) {
					if !noticesZerosFrom(t, fs.afterPowerCut(s), starts[writes-1]) {
						t.Fatal("the last write of an idle log is lost in silence")
					}
				}
				idle := fs.witnessSyncs.Load()
				time.Sleep(time.Hour)
				if fs.witnessSyncs.Load() != idle {
					t.Error("an idle log syncs its witness again")
				}
			})
		})
	}
}

func TestFailedBackgroundSyncIsFinal(t *testing.T) {
	for name, next := range map[string]func(*raftlog.Log) error{
		"Reclaim": func(l *raftlog.Log) error { return second(l.Reclaim(100)) },
		"Write": func(l *raftlog.Log) error {
			var b raftlog.Batch
			b.Append(1, run(2, 1, 1, 20))
			return l.Write(&b, true)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			fs := &slowFS{FS: newFS()}
			l := open(t, fs, inBackground)
			defer l.Close()
			fs.witnessFails.Store(true)
			appendOne(t, l)
			time.Sleep(2 * witnessDelay)
			fs.witnessFails.Store(false)
			if err := next(l); !errors.Is(err, errInjected) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
