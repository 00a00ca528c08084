package badgerdb

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/klauspost/compress/s2"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/storage/engine"
)

// Until the upgrade the manifest is one record without summaries, and no table is compressed.
func TestOnlyUpgradeChangesTheFormat(t *testing.T) {
	l := newLayered(t, 256)
	l.tree.compressFrom = 0
	for _, upgraded := range []bool{false, true} {
		if upgraded {
			must(t, l.Raise(feature.LargeEngines))
		}
		must(t, errors.Join(l.WriteAll(writesOf(0, 9, 'a')), l.Compact(), l.WriteAll(writesOf(0, 1, 'b'))))
		st, _, err := readState(l.fs, l.dir)
		must(t, err)
		m, err := readManifest(l.fs, l.dir, st)
		must(t, err)
		first, _ := recordAt(m.intact[len(manifestMagic):])
		last := m.listed[l.tables()[1].id]
		got := []bool{st.upgraded, len(m.intact) > len(manifestMagic)+recordHeadBytes+len(first), last.complete(), last.compressed}
		if slices.Contains(got, !upgraded) {
			t.Errorf("upgraded: %t; marked, appended, summary, compressed: %v", upgraded, got)
		}
	}
}

func TestRandomValuesAreNotCompressed(t *testing.T) {
	e, random := openLikeANode(t, t.TempDir(), newOSFS()), rand.NewChaCha8([32]byte{})
	writes := writesOf(0, lossKeys, 'a')
	for _, w := range writes {
		_, _ = random.Read(w.Value)
	}
	if must(t, errors.Join(e.WriteAll(writes), e.Compact())); e.tables()[0].compressed {
		t.Error("the table is compressed")
	}
}

func FuzzSnappyLength(f *testing.F) {
	random := make([]byte, 70_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	for _, n := range []int{1, 61, 300, len(random)} {
		f.Add(slices.Concat(random[:n], bytes.Repeat([]byte("ab"), n), random[:n]))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		snappyLength(b)
		block := s2.EncodeSnappy(nil, b)
		if got := snappyLength(append(block, "more"...)); got != len(block) && len(b) <= longestBlock {
			t.Errorf("%d, want %d", got, len(block))
		}
	})
}

// Damage to an appended manifest must lose no synced commit, and bring back no replaced table.
func TestFlipsInAppendedManifest(t *testing.T) { rot.Each(t, testFlipsInAppendedManifest) }

func testFlipsInAppendedManifest(t *testing.T, kind rot.Kind) {
	tr := &trial{t: t, disk: newDisk(nil), allowed: []picture{picture{}.with(0, lossKeys, absent)}, upgrade: true}
	tr.must(tr.open())
	tr.write(0, 8, 'a')
	tr.write(0, 4, absent)
	tr.must(tr.Compact())
	tr.write(2, 6, 'b')
	tr.must(tr.Sync())
	crashed := tr.disk.killed()
	tr.must(tr.close())
	intact, err := crashed.ReadFile(manifestName)
	tr.must(err)
	for at := 0; at < len(intact); {
		after, flipped := tr.on(crashed.killed(), fmt.Sprint("byte ", at)), bytes.Clone(intact)
		_, at = kind.Apply(flipped, at)
		after.replaceFiles(image{manifestName: flipped})
		if err := after.open(); !errors.Is(err, engine.ErrCorrupt) {
			t.Fatalf("before byte %d of %d: %v", at, len(intact), errors.Join(err, after.close()))
		}
	}
}

// A record has the last key of its table, and that key may look like a record. A tear behind it is no damage, but a bad record before an
// intact one is, also after the last Sync.
func TestKeyInATornRecordIsNoRecord(t *testing.T) {
	tr := &trial{t: t, disk: newDisk(nil), allowed: []picture{picture{}.with(0, lossKeys, absent)}, upgrade: true}
	tr.must(tr.open())
	tr.write(0, 8, 'a')
	second := tr.tree.manifest.size
	tr.write(0, 4, 'b')
	key, err := appendRecord([]byte("z"), []*pb.ManifestChange{{Id: 1}})
	tr.must(errors.Join(err, tr.WriteAll([]engine.Write{{Key: key}})))
	torn, damaged := tr.on(tr.disk.killed(), "torn"), tr.on(tr.disk.killed(), "damaged")
	b, err := tr.disk.ReadFile(manifestName)
	tr.must(errors.Join(err, tr.close()))

	torn.replaceFiles(image{manifestName: b[:len(b)-1]})
	torn.must(torn.open())
	torn.expect(torn.look())
	torn.must(torn.close())

	clear(b[second:][:2*recordHeadBytes])
	damaged.replaceFiles(image{manifestName: b})
	if err := damaged.open(); !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("with a damaged record: %v", errors.Join(err, damaged.close()))
	}
}

// A start that has not verified a table must see what it would see after a full check: all but the lost keys.
func TestStartSalvagesWhatItReads(t *testing.T) {
	for name, c := range map[string]struct {
		damage  func(table *tableFile, contents, other []byte) []byte
		mayLose int // keys
	}{
		"index":  {damage: func(table *tableFile, b, _ []byte) []byte { b[table.index.at+9] ^= 3; return b }},
		"block":  {damage: func(table *tableFile, b, _ []byte) []byte { clear(b[table.index.at/2:][:20]); return b }, mayLose: 30},
		"sector": {damage: func(table *tableFile, b, _ []byte) []byte { rot.Sector.Apply(b, table.index.at); return b }, mayLose: 1000},
		"other":  {damage: func(_ *tableFile, _, other []byte) []byte { return other }, mayLose: 1000},
	} {
		for _, read := range []string{"get", "scan", "reverse", "started"} {
			l := newLayeredIn(t, 256, true)
			table := l.tables()[2]
			damaged := c.damage(table, table.contents(), l.tables()[1].contents())
			must(t, errors.Join(l.Close(), os.WriteFile(table.path, damaged, 0o600)))
			if l.Engine = openLikeANode(t, l.dir, newOSFS()); l.tables()[2].id != table.id {
				t.Fatalf("%s: Open has read the oldest table", name)
			}
			if read == "started" {
				l.Started()
				if unreadable, _ := l.read(t); len(unreadable) == 0 || !l.takeToken() || l.tables()[2].id != table.id {
					t.Fatalf("%s: after Started, %d gets fail, or they salvage", name, len(unreadable))
				}
				must(t, l.Salvage())
			}
			l.expectScanUpToLoss(t, read)
			l.read(t)
			if n := len(l.expectOnlyLostFails(t)); n > c.mayLose || (n == 0) != (c.mayLose == 0) {
				t.Errorf("%s, %s: %d keys are lost", name, read, n)
			}
		}
	}
}

// expectScanUpToLoss checks that a scan shows each key once, and fails at most for a lost range.
func (l *layered) expectScanUpToLoss(t *testing.T, kind string) {
	if kind != "scan" && kind != "reverse" {
		return
	}
	v := l.view()
	defer v.Close()
	var got [][]byte
	err := v.ScanWithDeletions(engine.KeyRange{}, kind == "reverse", false, skipDeletions(func(key, _ []byte) (bool, error) {
		got = append(got, bytes.Clone(key))
		return true, nil
	}))
	var want [][]byte
	for n, key := range l.keys {
		if l.want[n] != "" {
			want = append(want, key)
		}
	}
	if kind == "reverse" {
		slices.Reverse(want)
	}
	if _, ofTable := errors.AsType[*CorruptError](err); ofTable || err == nil && len(got) != len(want) ||
		!slices.EqualFunc(got, want[:min(len(got), len(want))], bytes.Equal) {
		t.Fatalf("%s: %d of %d keys, or others: %v", kind, len(got), len(want), err)
	}
}

// Without the manifest and the state file, only the tables themselves say that they are compressed.
func TestRebuildFindsCompressedTables(t *testing.T) {
	l := newLayeredIn(t, 256, true)
	must(t, errors.Join(l.Close(), os.Remove(filepath.Join(l.dir, manifestName)), os.Remove(filepath.Join(l.dir, stateName))))
	_, err := Rebuild(l.dir)
	must(t, err)
	l.reopen(t, false)
	l.expectWhole(t)
}

// A flipped bit in a block of Snappy can change many of its bytes, or its length. Only Glean searches for it.
func TestOneBitOfACompressedBlockLosesAtMostAnEntry(t *testing.T) {
	e := openLikeANode(t, t.TempDir(), &countingFS{fileSystem: newOSFS()})
	must(t, errors.Join(e.WriteAll(writesOf(0, 3, 'a')), e.Compact()))
	table := e.tables()[0]
	contents := table.contents()
	whole, _ := salvaged(contents)
	if !table.compressed || len(whole) != 4 {
		t.Fatalf("%d entries; compressed: %t", len(whole), table.compressed)
	}
	for at := range table.index.at {
		image := bytes.Clone(contents)
		image[at] ^= 1 << (at % 8)
		kept, lost := salvaged(image)
		expectKeptOrLost(t, whole, kept, lost)
		gleaned, _ := indexedBlocks(image, maxDecompressions)
		kept, lost = keptOf(gleaned)
		expectKeptOrLost(t, whole, kept, lost)
		if len(lost) > 1 || len(lost) == 1 && !bytes.Equal(lost[0].End, keyAfter(lost[0].Start)) {
			t.Fatalf("a bit of byte %d loses %q", at, lost)
		}
		image[(at+9)%table.index.at] ^= 1
		kept, lost = salvaged(image)
		expectKeptOrLost(t, whole, kept, lost)
	}
}

// The manifest has the last key of a table. So it shows that the blocks before a damaged end of the file are all of them.
func TestDamagedEndOfAnUnreadTableLosesNothing(t *testing.T) {
	l := newLayeredIn(t, 256, true)
	table := l.tables()[2]
	must(t, errors.Join(l.Close(), os.Truncate(table.path, int64(table.index.at))))
	l.Engine = openLikeANode(t, l.dir, newOSFS())
	l.expectWhole(t)
}

// Deletions can take the data below the size from which on merges compress. Freeing their space must not expand what is left.
func TestCompressedTablesStayCompressed(t *testing.T) {
	e := openLikeANode(t, t.TempDir(), &countingFS{fileSystem: newOSFS()})
	must(t, errors.Join(e.WriteAll(writesOf(0, 100, 'a')), e.Compact()))
	before := e.DiskBytes()
	e.compactor.merging.Lock()
	e.tree.compressFrom = compressFromBytes
	e.compactor.merging.Unlock()
	if must(t, errors.Join(e.WriteAll(writesOf(0, 50, absent)), e.Compact())); e.DiskBytes() >= before {
		t.Errorf("%d bytes with half of the keys, %d with all", e.DiskBytes(), before)
	}
}
