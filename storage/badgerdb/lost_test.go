package badgerdb

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/storage/engine"
)

// keyRange returns the range between two keys of the model. A negative number means no bound.
func keyRange(start, end int) (r engine.KeyRange) {
	if start >= 0 {
		r.Start = []byte(modelKey(start))
	}
	if end >= 0 {
		r.End = []byte(modelKey(end))
	}
	return r
}

// lossModel is a map of some keys, of which some are lost.
type lossModel struct {
	values map[int]string
	inLoss [lossKeys]bool // the key is in a lost range
	lost   [lossKeys]bool // and was not written since
}

const lossKeys = 30

func (m *lossModel) expect(t *testing.T, rng *rand.Rand, v engine.View) {
	t.Helper()
	for n := range lossKeys {
		got, err := v.Get([]byte(modelKey(n)))
		want, exists := m.values[n]
		if errors.Is(err, engine.ErrCorrupt) != m.lost[n] || !m.lost[n] && (string(got) != want || errors.Is(err, engine.ErrNotFound) == exists) {
			t.Fatalf("get %d: %q, %v; want %q, lost: %t", n, got, err, want, m.lost[n])
		}
	}
	start := rng.IntN(lossKeys)
	end, reverse := start+rng.IntN(lossKeys-start+1), rng.IntN(2) == 0
	var got, want []string
	fails := false
	for i := 0; i < end-start && !fails; i++ {
		n := start + i
		if reverse {
			n = end - 1 - i
		}
		if fails = m.inLoss[n]; !fails && m.values[n] != "" {
			want = append(want, m.values[n])
		}
	}
	limit := 1 + rng.IntN(len(want)+2)
	if limit <= len(want) {
		want, fails = want[:limit], false
	}
	collect := func(_, value []byte) (bool, error) {
		got = append(got, string(value))
		return len(got) < limit, nil
	}
	var err error
	if r := keyRange(start, end); reverse {
		err = v.ScanReverse(r.Start, r.End, collect)
	} else {
		err = v.Scan(r.Start, r.End, false, collect)
	}
	if !slices.Equal(got, want) || errors.Is(err, engine.ErrCorrupt) != fails || !fails && err != nil {
		t.Fatalf("scan from %d to %d, reverse %t: %q, %v; want %q, failing: %t", start, end, reverse, got, err, want, fails)
	}
}

// TestLostRanges records and forgets ranges at random, between writes, merges and restarts.
func TestLostRanges(t *testing.T) {
	dir, rng, m := t.TempDir(), rand.New(rand.NewPCG(1, 2)), lossModel{values: make(map[int]string)}
	e, err := Open(quiet(dir))
	must(t, err)
	defer func() { must(t, e.Close()) }()
	for step := range 200 {
		start := rng.IntN(lossKeys)
		end := start + rng.IntN(min(8, lossKeys-start+1))
		switch rng.IntN(8) {
		case 0, 1:
			must(t, e.RecordLost(keyRange(start, end)))
			for n := start; n < end; n++ {
				m.inLoss[n], m.lost[n] = true, true
			}
		case 2:
			before, then := e.View(), m
			must(t, e.ForgetLost(keyRange(start, end)))
			then.expect(t, rng, before)
			before.Close()
			clear(m.inLoss[start:end])
			clear(m.lost[start:end])
		case 3:
			must(t, errors.Join(e.Compact(), e.Close()))
			e, err = Open(quiet(dir))
			must(t, err)
		default:
			var writes []engine.Write
			for n := start; n < end; n++ {
				w := engine.Write{Key: []byte(modelKey(n)), Deleted: rng.IntN(3) == 0}
				if delete(m.values, n); !w.Deleted {
					m.values[n] = fmt.Sprint(step, "-", n)
				}
				w.Value, m.lost[n] = []byte(m.values[n]), false
				writes = append(writes, w)
			}
			must(t, e.WriteAll(writes))
		}
		v := e.View()
		for range 5 {
			m.expect(t, rng, v)
		}
		v.Close()
		var want []engine.KeyRange
		for n, lost := range m.inLoss {
			if lost && n > 0 && m.inLoss[n-1] {
				want[len(want)-1].End = []byte(modelKey(n + 1))
			} else if lost {
				want = append(want, keyRange(n, n+1))
			}
		}
		if fmt.Sprint(e.Lost()) != fmt.Sprint(want) || len(e.DamageFound()) > 0 {
			t.Fatalf("lost: %q, want %q; %d reports of damage", e.Lost(), want, len(e.DamageFound()))
		}
	}
}

// A range without bounds leaves the engine's own key readable, holds for open views, and can be forgotten in parts.
func TestEverythingLost(t *testing.T) {
	l := newLayered(t, 256)
	before := l.View()
	must(t, l.RecordLost(engine.KeyRange{}))
	if _, err := before.Get(l.keys[0]); !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("get in a view from before the loss: %v", err)
	}
	before.Close()
	l.reopen(t, false)
	if n := len(l.expectOnlyLostFails(t)); n != len(l.keys) {
		t.Errorf("%d of %d keys are unreadable", n, len(l.keys))
	}
	must(t, l.ForgetLost(engine.KeyRange{Start: []byte{0, 0}, End: l.keys[5]}))
	if n := len(l.expectOnlyLostFails(t)); n != len(l.keys)-5 {
		t.Errorf("%d of %d keys are unreadable", n, len(l.keys))
	}
	must(t, l.ForgetLost(keyRange(5, -1)))
	l.reopen(t, false)
	l.expectWhole(t)
}

// Salvage loses the keys of the damaged blocks, and tells no older value of them to a view that was open before.
func TestSalvageLosesOneBlock(t *testing.T) { rot.Each(t, testSalvageLosesOneBlock) }

func testSalvageLosesOneBlock(t *testing.T, kind rot.Kind) {
	for number := range 3 {
		l := newLayered(t, 256)
		table, before := l.tables()[number], l.View()
		index := indexReader{table: table}
		from, to := kind.Apply(table.contents(), blockBytes+100)
		var spared [][]byte // the first keys of the other blocks
		for n := range table.index.blocks {
			if at, size := index.place(n); at+size <= from || at >= to {
				spared = append(spared, bytes.Clone(y.ParseKey(index.firstKey(n))))
			}
		}
		if kind == rot.Bit {
			spared = append(spared, l.keys[2], l.keys[len(l.keys)-2])
		}
		spoil(t, kind, table.path, (blockBytes+100)*8)
		spoil(t, kind, table.path, (blockBytes+100)*8+1)
		l.read(t)
		must(t, l.Salvage())
		unreadable := l.expectOnlyLostFails(t)
		if lost := l.Lost(); len(lost) != 1 || len(unreadable) == 0 || slices.ContainsFunc(spared, lost[0].Contains) {
			t.Fatalf("table %d: %d keys are unreadable; lost: %q", number, len(unreadable), lost)
		}
		l.restore(t)
		must(t, l.Compact())
		l.expectWhole(t)
		if got, err := before.Get(unreadable[0]); !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("table %d: the old view reads %q, %v", number, got, err)
		}
		before.Close()
		must(t, l.Close())
		want := make(map[string]string)
		for n, value := range l.want {
			want[modelKey(n)] = value
		}
		maps.DeleteFunc(want, func(_, value string) bool { return value == "" })
		expectInBadger(t, l.dir, want)
	}
}

// If only the disk or only the page cache is damaged, Scrub finds that, and Salvage takes the other one.
func TestOneIntactCopyLosesNothing(t *testing.T) { rot.Each(t, testOneIntactCopyLosesNothing) }

func testOneIntactCopyLosesNothing(t *testing.T, kind rot.Kind) {
	for name, damage := range map[string]func(table *tableFile, flipped []byte){
		"disk": func(table *tableFile, flipped []byte) { // the engine keeps the old file open
			must(t, errors.Join(os.Remove(table.path), os.WriteFile(table.path, flipped, 0o600)))
		},
		"removed": func(table *tableFile, _ []byte) { must(t, os.Remove(table.path)) },
		"page cache": func(table *tableFile, _ []byte) {
			intact := table.contents()
			spoil(t, kind, table.path, 800)
			must(t, errors.Join(os.Remove(table.path), os.WriteFile(table.path, intact, 0o600)))
		},
	} {
		l := newLayered(t, 256)
		l.expectWhole(t) // opens the files
		table := l.tables()[0]
		flipped := table.contents()
		kind.Apply(flipped, 100)
		damage(table, flipped)
		if err := l.Scrub(t.Context(), nil); !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("%s: scrub: %v", name, err)
		}
		must(t, errors.Join(l.Salvage(), l.Scrub(t.Context(), nil)))
		l.reopen(t, false)
		l.expectWhole(t)
	}
}

// With Config.Salvage, Open still refuses what it cannot bound, and leaves the damaged table as it is.
func TestOpenSalvagesOnlyTables(t *testing.T) { rot.Each(t, testOpenSalvagesOnlyTables) }

func testOpenSalvagesOnlyTables(t *testing.T, kind rot.Kind) {
	for _, name := range []string{manifestName, stateName, lostName, "missing table"} {
		l := newLayered(t, 256)
		tables := l.tables()
		must(t, errors.Join(l.RecordLost(keyRange(1, 2)), l.Close()))
		spoil(t, kind, tables[0].path, 800)
		path := filepath.Join(l.dir, name)
		if strings.HasPrefix(name, "missing") {
			path = tables[1].path
			must(t, os.Remove(path))
		} else {
			spoil(t, kind, path, 14*8)
		}
		c := quiet(l.dir)
		c.Salvage = true
		_, err := Open(c)
		_, statErr := os.Stat(tables[0].path)
		if damage, ok := errors.AsType[*CorruptError](err); !ok || damage.Path != path || statErr != nil {
			t.Errorf("%s: %v; the damaged table: %v", name, err, statErr)
		}
	}
}

// The newest commit is not in the state file yet, and its table loses the number of that commit and its index.
func TestOpenSalvagesUnsyncedCommit(t *testing.T) { rot.Each(t, testOpenSalvagesUnsyncedCommit) }

func testOpenSalvagesUnsyncedCommit(t *testing.T, kind rot.Kind) {
	l := newLayered(t, 256)
	newest := l.tables()[0]
	must(t, l.Close())
	must(t, os.WriteFile(filepath.Join(l.dir, stateName), state{phase: phaseOpen, commit: 1}.encode(), 0o600))
	spoil(t, kind, newest.path, 80)
	spoil(t, kind, newest.path, int64(newest.index.at)*8)
	l.reopen(t, true)
	if n := len(l.expectOnlyLostFails(t)); n != len(l.keys) {
		t.Errorf("%d of %d keys are unreadable", n, len(l.keys))
	}
	l.restore(t)
	l.reopen(t, false)
	l.expectWhole(t)
}

// badSector is a file whose second page cannot be read.
type badSector []byte

func (f badSector) ReadAt(b []byte, at int64) (int, error) {
	if at < 2*alignment && int(at)+len(b) > alignment {
		return 0, syscall.EIO
	}
	return copy(b, f[at:]), nil
}

func TestBadSectorIsDamage(t *testing.T) {
	file, got := bytes.Repeat([]byte("x"), 3*alignment+5), bytes.Repeat([]byte("?"), 4*alignment)
	err := readParts(badSector(file), "table", got, 0, len(file), readBytes)
	clear(file[alignment : 2*alignment])
	if damage, ok := errors.AsType[*CorruptError](err); !ok || damage.Offset != alignment || !bytes.HasPrefix(got, file) {
		t.Errorf("%v; all other pages were read: %t", err, bytes.HasPrefix(got, file))
	}
}

// The error reaches bug reports, and clients whose token does not cover the keys at the bounds of the range.
func TestErrorOfLossNamesNoKey(t *testing.T) {
	l := newLayered(t, 256)
	must(t, l.RecordLost(engine.KeyRange{Start: l.keys[1], End: l.keys[5]}))
	v := l.View()
	defer v.Close()
	_, err := v.Get(l.keys[3])
	if want := "storage: corrupt data: a damaged table has lost this range of keys"; fmt.Sprint(err) != want {
		t.Errorf("error %q, want %q", err, want)
	}
}

// One table can cause a loss in each partition, and each repair forgets one. Every get of an open view searches its losses.
func TestOldViewHasEachForgottenLossOnce(t *testing.T) {
	e := openLikeANode(t, t.TempDir(), newOSFS())
	var ranges []engine.KeyRange
	for n := range maxPrefixes {
		ranges = append(ranges, keyRange(2*n, 2*n+1))
	}
	must(t, e.tree.recordLost(1, noTable, ranges...))
	v := e.view()
	defer v.Close()
	for _, r := range ranges[:20] {
		must(t, e.ForgetLost(r))
	}
	if n := len(e.tree.lossesSince(v.era)); n != len(ranges) {
		t.Errorf("the view has %d losses, want %d", n, len(ranges))
	}
}
