package badgerdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

var flips = flag.Int("flips", 2000, "number of bits that TestFlipCensus flips; TestFlipsThenRepair takes a hundredth")

// spoil flips a bit of a file in place, or zeroes its sector. It returns a function that undoes that.
func spoil(t *testing.T, kind rot.Kind, path string, bit int64) (undo func()) {
	t.Helper()
	intact, err := os.ReadFile(path)
	must(t, err)
	if kind == rot.Bit { // kind.File would choose the bit
		flipBit(t, path, bit)
	} else {
		must(t, kind.File(path, int(bit/8)))
	}
	return func() {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(t, err)
		_, err = f.Write(intact)
		must(t, errors.Join(err, f.Close()))
	}
}

func flipBit(t *testing.T, path string, bit int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	var b [1]byte
	_, readErr := f.ReadAt(b[:], bit/8)
	b[0] ^= 1 << (bit % 8)
	_, err = f.WriteAt(b[:], bit/8)
	must(t, errors.Join(readErr, err, f.Close()))
}

func quiet(dir string) Config { return Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)} }

// layered is an engine with a table on the last level and two on level 0, which overwrite and delete keys. No merge starts by itself.
type layered struct {
	*Engine
	want []string // by the number of the key; empty if it is deleted
	keys [][]byte
}

func newLayered(t *testing.T, valueBytes int) *layered {
	t.Helper()
	return newLayeredIn(t, valueBytes, false)
}

// newLayeredIn is newLayered in one of the formats. With upgraded, the table of the last level is compressed.
func newLayeredIn(t *testing.T, valueBytes int, upgraded bool) *layered {
	t.Helper()
	e, err := Open(quiet(t.TempDir()))
	if must(t, err); upgraded {
		must(t, e.upgradeAndCompress())
	}
	l := &layered{Engine: e, want: make([]string, 10_000/(valueBytes+30)+80)}
	t.Cleanup(func() { must(t, l.Close()) })
	for n := range l.want {
		l.keys = append(l.keys, []byte(modelKey(n)))
	}
	rng := rand.New(rand.NewPCG(7, 8))
	for layer := range 3 {
		var writes []engine.Write
		for n, key := range l.keys {
			switch choice := rng.IntN(6); {
			case layer == 0 || choice < 2:
				l.want[n] = fmt.Sprintf("%d%0*d", layer, valueBytes-1, n)
				writes = append(writes, engine.Write{Key: key, Value: []byte(l.want[n])})
			case choice == 2:
				l.want[n] = ""
				writes = append(writes, engine.Write{Key: key, Deleted: true})
			}
		}
		if must(t, e.WriteAll(writes)); layer == 0 {
			must(t, e.Compact())
		}
	}
	if l.tables()[2].compressed != upgraded {
		t.Fatalf("upgraded: %t; the last level is compressed: %t", upgraded, !upgraded)
	}
	return l
}

// randomBit returns a bit of a table. With inIndex it is in the index or after it.
func (l *layered) randomBit(rng *rand.Rand, inIndex bool) (*tableFile, int64) {
	tables := l.tables()
	table, from := tables[rng.IntN(len(tables))], int64(0)
	if inIndex {
		from = int64(table.index.at) * 8
	}
	return table, from + rng.Int64N(table.size()*8-from)
}

// read gets every key, and scans in all ways. Each read must be right or return engine.ErrCorrupt. It returns the keys that it could not
// get, and the number of scans that failed.
func (l *layered) read(t *testing.T) (unreadable [][]byte, failedScans int) {
	t.Helper()
	v := l.View()
	defer v.Close()
	var live []int
	for n, key := range l.keys {
		switch got, err := v.Get(key); {
		case errors.Is(err, engine.ErrCorrupt):
			unreadable = append(unreadable, key)
		case string(got) != l.want[n], l.want[n] == "" && !errors.Is(err, engine.ErrNotFound), l.want[n] != "" && err != nil:
			t.Fatalf("get %s: %q, %v; want %q", key, got, err, l.want[n])
		}
		if l.want[n] != "" {
			live = append(live, n)
		}
	}
	for _, kind := range []string{"values", "keys", "reverse"} {
		seen := 0
		visit := func(key, value []byte) (bool, error) {
			if seen == len(live) || !bytes.Equal(key, l.keys[live[seen]]) || kind != "keys" && string(value) != l.want[live[seen]] {
				return false, fmt.Errorf("entry %d is wrong: %s = %q", seen, key, value)
			}
			seen++
			return true, nil
		}
		var err error
		if kind == "reverse" {
			slices.Reverse(live)
			err = v.ScanReverse(nil, nil, visit)
		} else {
			err = v.Scan(nil, nil, kind == "keys", visit)
		}
		if errors.Is(err, engine.ErrCorrupt) {
			failedScans++
		} else if err != nil || seen != len(live) {
			t.Fatalf("scan of %s: %d of %d keys, %v", kind, seen, len(live), err)
		}
	}
	return unreadable, failedScans
}

func (l *layered) expectWhole(t *testing.T) {
	t.Helper()
	if unreadable, scans := l.read(t); len(unreadable)+scans+len(l.Lost()) > 0 {
		t.Fatalf("%d gets and %d scans fail; lost: %q", len(unreadable), scans, l.Lost())
	}
}

// expectOnlyLostFails checks that reads fail only in lost ranges, and report no damage.
func (l *layered) expectOnlyLostFails(t *testing.T) (unreadable [][]byte) {
	t.Helper()
	l.takeToken()
	unreadable, scans := l.read(t)
	lost := l.Lost()
	for _, key := range unreadable {
		if !slices.ContainsFunc(lost, func(r engine.KeyRange) bool { return r.Contains(key) }) {
			t.Fatalf("%s is unreadable, and not in %q", key, lost)
		}
	}
	if scans != 3*min(len(lost), 1) || l.takeToken() {
		t.Fatalf("%d scans fail, or they report damage; lost: %q", scans, lost)
	}
	return unreadable
}

func (l *layered) takeToken() bool {
	select {
	case <-l.DamageFound():
		return true
	default:
		return false
	}
}

func (l *layered) reopen(t *testing.T, salvage bool) {
	t.Helper()
	must(t, l.Close())
	c := quiet(l.dir)
	c.Salvage = salvage
	e, err := Open(c)
	must(t, err)
	l.Engine = e
}

// restore replaces the contents of the lost ranges, as a node does with a replica.
func (l *layered) restore(t *testing.T) {
	t.Helper()
	for _, r := range l.Lost() {
		must(t, l.ForgetLost(r))
		b := l.Batch()
		must(t, b.Scan(r.Start, r.End, true, func(key, _ []byte) (bool, error) { return true, b.Delete(key) }))
		for n, key := range l.keys {
			if r.Contains(key) && l.want[n] != "" {
				must(t, b.Set(key, []byte(l.want[n])))
			}
		}
		must(t, b.Commit())
	}
}

// TestFlipCensus flips random bits of open tables, one at a time, and reads everything after each.
func TestFlipCensus(t *testing.T) {
	tier.NoRace(t)
	rot.Each(t, testFlipCensus)
}

func testFlipCensus(t *testing.T, kind rot.Kind) {
	rounds := *flips / 4
	if kind == rot.Sector {
		rounds /= 10 // the tables have few sectors
	}
	for i, valueBytes := range []int{8, 256, 8, 256} {
		l, rng := newLayeredIn(t, valueBytes, i >= 2), rand.New(rand.NewPCG(1, 2))
		refused := 0
		for n := range rounds {
			table, bit := l.randomBit(rng, n%4 == 0)
			undo := spoil(t, kind, table.path, bit)
			l.tree.pages.drop(table.id, len(table.index.sums))
			if n%8 == 0 { // as after a start
				l.compactor.merging.Lock()
				table.indexed.Store(false)
				l.compactor.merging.Unlock()
			}
			unreadable, scans := l.read(t)
			undo()
			failed := len(unreadable)+scans > 0
			if token, marked := l.takeToken(), table.damaged.Swap(false); failed && (!token || !marked) {
				t.Fatalf("bit %d of %s: reads fail; token: %t, table marked: %t", bit, table.path, token, marked)
			}
			if failed {
				refused++
			}
		}
		l.expectWhole(t)
		t.Logf("values of %d bytes, upgraded: %t, %d flips: no wrong answer, no panic, %d ErrCorrupt, %d without effect",
			valueBytes, i >= 2, rounds, refused, rounds-refused)
		if refused == 0 {
			t.Error("no flip had an effect")
		}
	}
}

// Bits flip and flip back while reads run, so also between the check of a block and its use.
func TestFlipsDuringReads(t *testing.T) { rot.Each(t, testFlipsDuringReads) }

func testFlipsDuringReads(t *testing.T, kind rot.Kind) {
	l, rng := newLayered(t, 8), rand.New(rand.NewPCG(3, 4))
	table := l.tables()[0]
	intact := table.contents()
	f, err := os.OpenFile(table.path, os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	var flipper sync.WaitGroup
	defer flipper.Wait()
	done := make(chan struct{})
	defer close(done)
	flipper.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
			}
			damaged := bytes.Clone(intact)
			at, end := kind.Apply(damaged, rng.IntN(len(intact)))
			_, flipErr := f.WriteAt(damaged[at:end], int64(at))
			if _, err := f.WriteAt(intact[at:end], int64(at)); errors.Join(flipErr, err) != nil {
				t.Error(flipErr, err)
				return
			}
		}
	})
	for reads := 0; (reads < 100 || !table.damaged.Load()) && !t.Failed(); reads++ {
		l.read(t)
	}
}

// TestFlipsThenRepair follows a flip with a merge, Salvage or an Open that salvages, more merges, a restart and a restoration.
func TestFlipsThenRepair(t *testing.T) { rot.Each(t, testFlipsThenRepair) }

func testFlipsThenRepair(t *testing.T, kind rot.Kind) {
	rng, lossy := rand.New(rand.NewPCG(5, 6)), 0
	for round := range *flips / 100 {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			l := newLayeredIn(t, []int{8, 256}[rng.IntN(2)], round%4 >= 2)
			table, bit := l.randomBit(rng, round%3 == 0)
			spoil(t, kind, table.path, bit)
			if round%2 == 0 {
				if err := l.Compact(); err != nil && (!errors.Is(err, engine.ErrCorrupt) || !l.takeToken()) {
					t.Fatalf("the merge failed without a report of damage: %v", err)
				}
				l.read(t)
				_ = l.Scrub(t.Context(), nil) // the merge may have replaced the table without using the bit
				must(t, l.Salvage())
			} else {
				l.reopen(t, true)
			}
			lost, unreadable := l.Lost(), l.expectOnlyLostFails(t)
			if at, _ := kind.Apply(make([]byte, table.size()), int(bit/8)); at >= table.index.at && at < table.index.at+table.index.size && len(lost) > 0 {
				t.Errorf("all blocks are intact, and %q is lost", lost)
			}
			lossy += min(len(unreadable), 1)
			must(t, errors.Join(l.Compact(), l.Scrub(t.Context(), nil)))
			l.reopen(t, false)
			if after := l.expectOnlyLostFails(t); fmt.Sprint(l.Lost()) != fmt.Sprint(lost) || len(after) != len(unreadable) {
				t.Fatalf("%d keys in %q were lost; after a merge and a restart %d in %q", len(unreadable), lost, len(after), l.Lost())
			}
			l.restore(t)
			l.reopen(t, false)
			l.expectWhole(t)
		})
	}
	t.Logf("%d flips, of which %d lost keys", *flips/100, lossy)
	if lossy == 0 {
		t.Error("no flip lost a key")
	}
}

func TestTruncatedTable(t *testing.T) {
	for _, size := range []int64{0, 100, 2 * alignment} {
		for _, atOpen := range []bool{false, true} {
			for number := range 3 {
				l := newLayered(t, 256)
				must(t, os.Truncate(l.tables()[number].path, size))
				if unreadable, scans := l.read(t); len(unreadable) == 0 || scans != 3 || !l.takeToken() {
					t.Fatalf("cut to %d: %d gets and %d scans fail, or none reports it", size, len(unreadable), scans)
				}
				if merge, scrub := l.Compact(), l.Scrub(t.Context(), nil); !errors.Is(merge, engine.ErrCorrupt) || !errors.Is(scrub, engine.ErrCorrupt) {
					t.Fatalf("cut to %d: merge: %v; scrub: %v", size, merge, scrub)
				}
				if !atOpen {
					must(t, l.Salvage())
				}
				l.reopen(t, atOpen)
				if len(l.expectOnlyLostFails(t)) == 0 || l.Commits() != 3 {
					t.Fatalf("cut to %d: nothing is lost, or the last commit is %d", size, l.Commits())
				}
				l.restore(t)
				l.expectWhole(t)
			}
		}
	}
}

// A merge asks the Bloom filters of other tables whether a deletion is still needed.
func TestFlippedFilterDropsNoDeletion(t *testing.T) { rot.Each(t, testFlippedFilterDropsNoDeletion) }

func testFlippedFilterDropsNoDeletion(t *testing.T, kind rot.Kind) {
	tr := newTree(t)
	below := addTable(t, tr, 6, version{1, 1, "deleted"})
	upper := addTable(t, tr, 4, version{1, 2, ""}, version{2, 2, "b"})
	x := below.index
	bit := int64(x.at+x.filter)*8 + int64(y.Hash([]byte(modelKey(1)))%x.filterBits)
	undo := spoil(t, kind, below.path, bit)
	if y.Filter(append(below.contents()[x.at+x.filter:][:x.filterBits/8], byte(x.filterProbes))).MayContainKey([]byte(modelKey(1))) {
		t.Fatal("the filter still has the key")
	}
	must(t, newMerger(tr, 5, upper).run())
	undo()
	if got := values(t, tr); got != "b" || len(tr.damageFound) == 0 {
		t.Errorf("with all checksums right again, the values are %q, want b; %d reports of damage", got, len(tr.damageFound))
	}
}

// The merge keeps the deletions without any other read of the damaged table, since the next level has their keys too.
func TestMergeReportsADamagedFilterBelowIt(t *testing.T) {
	const first, keys, deletions = 100_000, 40_000, 200
	versions := func(n int, commit uint64, value string) (list []version) {
		for i := range n {
			list = append(list, version{first + i, commit, value})
		}
		return list
	}
	tr := newTree(t)
	addTable(t, tr, 6, versions(keys, 1, "a")...)
	damaged := addTable(t, tr, 5, versions(keys, 2, "b")...)
	upper := addTable(t, tr, 3, versions(deletions, 3, "")...)
	x := &damaged.index
	start, _ := x.page(x.pageOf(x.filter) + 1) // only pages that hold nothing but the filter
	end, _ := x.page(x.pageOf(x.filter + int(x.filterBits/8)))
	file, err := os.OpenFile(damaged.path, os.O_RDWR, 0)
	must(t, err)
	_, err = file.WriteAt(make([]byte, end-start), int64(x.at+start))
	must(t, errors.Join(err, file.Close()))
	tr.pages.drop(damaged.id, len(x.sums))
	must(t, newMerger(tr, 4, upper).run())
	if kept := tr.current.tables[4][0].keys; kept != deletions {
		t.Errorf("the merge has kept %d deletions, want %d", kept, deletions)
	}
	if !damaged.damaged.Load() || len(tr.damageFound) == 0 {
		t.Errorf("the table is marked: %t; %d reports of damage", damaged.damaged.Load(), len(tr.damageFound))
	}
}

// FuzzBlock gives a block the right checksum. Impossible lengths must still not cause a panic.
func FuzzBlock(f *testing.F) {
	entry := "\x00\x00\x0a\x00ab" + strings.Repeat("\xff", timestampBytes) + "\x00\x00\x00value"
	for _, offsets := range []string{"\x00\x00\x00\x00", "\xff\xff\xff\xff", "\x00\x00\x00\x00\x02\x00\x00\x00"} {
		f.Add(binary.BigEndian.AppendUint32([]byte(entry+offsets), uint32(len(offsets)/lengthBytes)))
	}
	f.Fuzz(func(_ *testing.T, b []byte) {
		sum := binary.AppendUvarint([]byte{checksumTag}, y.CalculateChecksum(b, 0))
		intactBlock(binary.BigEndian.AppendUint32(slices.Concat(b, sum), uint32(len(sum))))
	})
}
