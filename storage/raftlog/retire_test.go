package raftlog_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// anyMark matches the start of the data of an entry from marked.
var anyMark = regexp.MustCompile(`<\d+/\d+/\d+>`)

// marked returns an entry whose data names its group, index and term.
func marked(g raftlog.GroupID, index, term uint64, size int) []raftlog.Entry {
	data := append(fmt.Appendf(nil, "<%d/%d/%d>", g, index, term), bytes.Repeat([]byte("d"), size)...)
	return []raftlog.Entry{{Index: index, Term: term, Data: data}}
}

// writeMarked appends, replaces, compacts, resets and removes entries at random. It uses one batch, as the worker does, and syncs nothing.
func writeMarked(t *testing.T, l *raftlog.Log, rng *rand.Rand, groups, batches int) {
	t.Helper()
	var b raftlog.Batch
	for term := range uint64(batches) {
		g := raftlog.GroupID(rng.IntN(groups))
		first, last := l.FirstIndex(g), l.LastIndex(g)
		b.Clear()
		switch n := rng.IntN(30); {
		case n == 0:
			b.Remove(g)
		case n == 1:
			b.Reset(g, last+1, term)
		case n < 6 && first <= last:
			b.Compact(g, first+rng.Uint64N(last-first+1))
		case n < 10 && first <= last:
			b.Append(g, marked(g, last, term, rng.IntN(400)))
		default:
			b.Append(g, marked(g, last+1, term, rng.IntN(400)))
		}
		if err := l.Write(&b, false); err != nil {
			t.Fatal(err)
		}
	}
}

// retire starts a segment, and calls Reclaim until the older ones are gone.
func retire(l *raftlog.Log, limit int) error {
	err := l.StartSegment()
	for more, calls := true, 0; err == nil && l.Retiring(); calls++ {
		if !more || calls > 10_000 {
			return fmt.Errorf("after %d calls of Reclaim the log is still retiring; more: %t", calls, more)
		}
		more, err = l.Reclaim(limit)
	}
	return err
}

func mustObserve(t *testing.T, l *raftlog.Log) model {
	t.Helper()
	m, err := observe(l)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// deadMarks returns the marks in the files that are not those of a model's entries.
func deadMarks(t *testing.T, fs *memfs.FS, m model) (dead []string) {
	t.Helper()
	live := make(map[string]bool)
	for _, g := range m {
		for _, e := range g.entries {
			live[string(anyMark.Find(e.Data))] = true
		}
	}
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		for _, mark := range anyMark.FindAll(fs.Content(filepath.Join(dir, name)), -1) {
			if !live[string(mark)] {
				dead = append(dead, fmt.Sprintf("%s in %s", mark, name))
			}
		}
	}
	return dead
}

// expectRetired cuts the power. The files must have no dead entry even before Open, and Open must find all live ones.
func expectRetired(t *testing.T, fs *memfs.FS, rng *rand.Rand, want model) {
	t.Helper()
	fs.Crash(rng)
	if dead := deadMarks(t, fs, want); len(dead) > 0 {
		t.Fatalf("%d dead entries are left, such as %s", len(dead), dead[0])
	}
	if d := want.diff(mustObserve(t, open(t, fs, small))); d != "" {
		t.Fatal(d)
	}
}

// With 200 groups, a checkpoint alone is larger than a segment.
func TestStartSegmentErasesDeadEntries(t *testing.T) {
	for _, c := range []struct{ groups, batches, limit int }{{1, 20, 1}, {3, 100, 1000}, {3, 100, 1 << 20}, {200, 400, 1}, {200, 400, 5000}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			fs, rng := newFS(), seed.Rand(t)
			l := open(t, fs, small)
			writeMarked(t, l, rng, c.groups, c.batches)
			write(t, l, func(b *raftlog.Batch) { // the active segment has a dead entry
				b.Append(500, marked(500, 1, 1, 10))
				b.Compact(500, 1)
			})
			if _, err := l.Reclaim(1); err != nil { // a pass may be under way
				t.Fatal(err)
			}
			want := mustObserve(t, l)
			if l.Retiring() || len(deadMarks(t, fs, want)) == 0 {
				t.Fatal("the log is retiring, or has no dead entries")
			}
			if err := retire(l, c.limit); err != nil {
				t.Fatal(err)
			}
			expectRetired(t, fs.Clone(), rng, want)
			reclaim(t, l, c.limit) // it comes to an end
			expectRetired(t, fs, rng, want)
		})
	}
}

// Each batch fills more segments than the call of Reclaim after it frees.
func TestRetiringEndsBesideWrites(t *testing.T) {
	fs := newFS()
	l := open(t, fs, small)
	writeMarked(t, l, seed.Rand(t), 3, 100)
	want := mustObserve(t, l)
	if err := l.StartSegment(); err != nil {
		t.Fatal(err)
	}
	for calls := uint64(0); l.Retiring(); calls++ {
		write(t, l, func(b *raftlog.Batch) { b.Append(9, run(1+calls, 1, 1, 3000)) })
		if _, err := l.Reclaim(1000); err != nil || calls > 100 {
			t.Fatalf("call %d: %v", calls, err)
		}
	}
	if dead := deadMarks(t, fs, want); len(dead) > 0 {
		t.Errorf("dead entries are left: %q", dead)
	}
}

// Whichever call fails, the log does not claim that the old segments are gone. A power cut then loses no entry, and a second attempt
// erases.
func TestPowerCutAtEveryCallOfRetiring(t *testing.T) {
	before, rng := newFS(), seed.Rand(t)
	l := open(t, before, small)
	writeMarked(t, l, rng, 4, 60)
	want := mustObserve(t, l)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for k, err := 0, errInjected; err != nil; k++ {
		fs := before.Clone()
		l := open(t, fs, small)
		fs.Fail = failAfter(k)
		err = retire(l, 2000)
		fs.Fail = nil
		if err != nil && (!errors.Is(err, errInjected) || !l.Retiring()) || err == nil && k < 30 {
			t.Fatalf("call %d: %v; retiring: %t", k, err, l.Retiring())
		}
		for range 3 {
			after := fs.Clone()
			if err != nil {
				after.Crash(rng)
				if err := retire(open(t, after, small), 2000); err != nil {
					t.Fatalf("after call %d: %v", k, err)
				}
			}
			expectRetired(t, after, rng, want)
		}
	}
}
