package badgerdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/storage/engine"
)

// newTrial returns an open engine on a disk in memory, in which all keys have the value 'a'.
func newTrial(t *testing.T) *trial {
	tr := &trial{t: t, disk: newDisk(nil), story: "start", allowed: []picture{picture{}.with(0, lossKeys, absent)}}
	tr.must(tr.open())
	tr.write(0, lossKeys, 'a')
	return tr
}

// reseal gives the bytes before a checksum their checksum. It returns false if that has another length.
func reseal(body, sum []byte) bool {
	message := binary.AppendUvarint([]byte{checksumTag}, uint64(codec.Checksum(body)))
	return len(message) == len(sum) && copy(sum, message) > 0
}

// Salvage parses blocks that fail their checksum, and one in 2³² of damaged parts passes it. So no length may be trusted. This test sets
// each byte of a table to some values, with and without a matching checksum. No reader may panic, or end early without an error.
func TestImpossibleLengthsAreDamage(t *testing.T) {
	table := sparseTable(t)
	indexAt, indexSize, _, _ := locateIndex(table, len(table))
	for at := range table {
		for _, value := range []byte{0, 1, 3, 9, 0x7f, 0x80, 0xff, table[at] + 1, table[at] - 1} {
			image := bytes.Clone(table)
			body, sum, _ := cutSized(image[:indexAt])
			if at >= indexAt {
				_, _, sum, _ = locateIndex(image, len(image))
				body = image[indexAt:][:indexSize]
			}
			image[at] = value
			salvaged(bytes.Clone(image))
			if !reseal(body, sum) {
				continue
			}
			if entries, err := countEntries(image); !errors.Is(err, engine.ErrCorrupt) && (err != nil || entries == 0) {
				t.Fatalf("byte %d is %d: %d entries, %v", at, value, entries, err)
			}
			salvaged(image)
		}
	}
}

func TestBlockWithAnImpossibleEntryIsLost(t *testing.T) {
	table := sparseTable(t)
	whole, _ := salvaged(table)
	indexAt, _, _, _ := locateIndex(table, len(table))
	body, sum, _ := cutSized(table[:indexAt])
	copy(body[bytes.Index(body, []byte("the newest value"))-1:], bytes.Repeat([]byte{0xff}, binary.MaxVarintLen64)) // its expiry time
	if !reseal(body, sum) {
		t.Fatal("the checksum has another length")
	}
	kept, lost := salvaged(table)
	expectKeptOrLost(t, whole, kept, lost)
}

// countEntries opens a table, searches for a key, and counts the entries from the start.
func countEntries(image []byte) (entries int, err error) {
	t := privateTable("", image)
	if err := t.load(); err != nil {
		return 0, err
	}
	c := newCursor([]*tableFile{t}, false, &err)
	c.Seek(y.KeyWithTs([]byte("\x00\x03\x10new"), 1))
	for c.Rewind(); c.Valid(); c.Next() {
		entries++
	}
	return entries, err
}

// A bit that flips in memory while a table is built gets into a block with the right checksum. Only that of the value shows it.
func TestWrongValueInAnIntactBlockIsNotServed(t *testing.T) {
	tr := newTrial(t)
	defer tr.close()
	key, b := []byte(modelKey(3)), tr.tree.newBuilder()
	defer b.close()
	value := appendWithChecksum(nil, key, []byte("value"))
	value[0] ^= 1
	b.add(y.KeyWithTs(key, 2), y.ValueStruct{Value: value})
	table, err := b.write()
	tr.must(err)
	tr.must(tr.tree.install(edit{add: []*tableFile{table}}))
	v := tr.View()
	defer v.Close()
	all := func(_, _ []byte) (bool, error) { return true, nil }
	_, err = v.Get(key)
	for reader, err := range map[string]error{"get": err, "scan": v.Scan(nil, nil, false, all), "reverse scan": v.ScanReverse(nil, nil, all)} {
		if !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("%s: %v", reader, err)
		}
	}
}

// Badger's format allows that. Other bytes of the index must not be taken for the filter, which would hide keys.
func TestTableWithoutAFilterIsRead(t *testing.T) {
	tr := newTrial(t)
	defer tr.close()
	b := &builder{tree: tr.tree, table: table.NewTableBuilder(table.Options{TableSize: 32 << 10, BlockSize: blockBytes})}
	defer b.close()
	for _, w := range writesOf(0, lossKeys, 'b') {
		b.add(y.KeyWithTs(w.Key, 2), y.ValueStruct{Value: appendWithChecksum(nil, w.Key, w.Value)})
	}
	written, err := b.write()
	tr.must(err)
	tr.must(tr.tree.install(edit{add: []*tableFile{written}}))
	if got := tr.look(); got != tr.allowed[0].with(0, lossKeys, 'b') || written.index.filterBits > 0 {
		t.Errorf("%q; the filter has %d bits", got, written.index.filterBits)
	}
}

func TestScanRemains(t *testing.T) {
	tr := newTrial(t)
	defer tr.close()
	tr.write(2, 4, absent)
	tr.recordLost(3, 5)
	v := tr.view()
	defer v.Close()
	for name, c := range map[string]struct {
		keys       engine.KeyRange
		stopAt     int
		stopWith   error
		first, end int
	}{
		"all":     {keys: keyRange(-1, -1), end: lossKeys},
		"a range": {keys: keyRange(1, 6), first: 1, end: 6},
		"stopped": {keys: keyRange(1, 6), stopAt: 2, first: 1, end: 3},
		"failed":  {keys: keyRange(1, 6), stopAt: 2, stopWith: errInjected, first: 1, end: 3},
	} {
		var got, want []string
		err := v.ScanRemains(c.keys, func(key []byte) (bool, error) {
			if got = append(got, string(key)); len(got) == c.stopAt {
				return c.stopWith != nil, c.stopWith
			}
			return true, nil
		})
		for n := c.first; n < c.end; n++ {
			want = append(want, modelKey(n))
		}
		if !slices.Equal(got, want) || !errors.Is(err, c.stopWith) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, want)
		}
	}
	tr.damage()
	if err := v.ScanRemains(engine.KeyRange{}, func([]byte) (bool, error) { return true, nil }); !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("with a damaged table: %v", err)
	}
}

// A table that cannot be opened or read for some time may be whole. Replacing it would lose all its keys for good.
func TestTableOutOfReachIsNotReplaced(t *testing.T) {
	for _, c := range []struct {
		op  memfs.Op
		err error
	}{{memfs.OpOpen, syscall.EIO}, {memfs.OpOpen, syscall.EMFILE}, {memfs.OpRead, syscall.ENOMEM}} {
		for _, spared := range []int{0, 1, 2, 3, 4, 5} { // calls for the table that succeed first
			synctest.Test(t, func(t *testing.T) {
				tr := newTrial(t)
				tr.damage()
				table, calls := filepath.Base(tr.tables()[0].path), 0
				tr.must(tr.close())
				tr.story = fmt.Sprintf("%s fails with %v after %d calls", c.op, c.err, spared)
				tr.disk.before = func(op memfs.Op, name string) error {
					if op == c.op && name == table {
						if calls++; calls > spared {
							return c.err
						}
					}
					return nil
				}
				if err := tr.open(); err != nil && !errors.Is(err, c.err) {
					tr.must(err)
				}
				tr.disk.before = nil
				tr.must(errors.Join(tr.close(), tr.open()))
				defer tr.close()
				tr.expect(tr.look())
			})
		}
	}
}

// Rebuild meets each kind of damage, and each call of the file system fails in turn. It must report that, or have the same result.
func TestRebuildHidesNoLoss(t *testing.T) {
	tr := newTrial(t)
	merged := tr.tables()[0].contents()
	tr.write(0, 10, absent)
	tr.must(tr.Compact())
	tr.write(12, 16, 'b')
	tr.write(14, 18, 'c')
	tr.recordLost(20, 22)
	newest, older := filepath.Base(tr.tables()[0].path), filepath.Base(tr.tables()[1].path)
	tr.must(tr.close())
	same, nothing, rot := tr.allowed[0], picture{}.lose(0, lossKeys), []byte("neither a header nor a checksum")
	for name, c := range map[string]struct {
		files image // nil removes one
		want  picture
	}{
		"damaged manifest":             {image{manifestName: rot}, same},
		"damaged state, merged table":  {image{stateName: rot, "000001.sst": merged}, same},
		"damaged list of losses":       {image{lostName: rot}, nothing},
		"no older table":               {image{older: nil}, nothing},
		"no manifest, no newest table": {image{manifestName: nil, newest: nil}, nothing},
		"unfinished large batch":       {image{stateName: state{phase: phaseLarge, commit: 4}.encode()}, nothing},
	} {
		for failing, calls := 0, 0; failing <= calls; failing++ { // none fails in the first round
			after := tr.on(tr.disk.killed(), fmt.Sprintf("%s, call %d fails", name, failing))
			after.allowed, after.damaged, calls = []picture{c.want}, true, 0
			after.replaceFiles(c.files)
			after.disk.before = func(memfs.Op, string) error {
				if calls++; calls == failing {
					return errInjected
				}
				return nil
			}
			files, err := listFiles(after.disk, diskDir)
			if err == nil {
				err = (&rebuilder{dirFiles: files}).run()
			}
			if after.disk.before = nil; errors.Is(err, errInjected) {
				calls = failing + 1
				continue
			}
			after.must(errors.Join(err, after.open()))
			after.expect(after.look())
			after.must(after.close())
		}
	}
}

// replaceFiles writes files of a closed engine, and removes those without contents.
func (tr *trial) replaceFiles(files image) {
	for name, content := range files {
		if content == nil {
			tr.must(tr.disk.Remove(name))
		} else {
			tr.must(replaceFile(tr.disk, filepath.Join(diskDir, name), content))
		}
	}
}

// keptLogs is a file system that cannot remove the logs of an older build.
type keptLogs struct{ fileSystem }

func (fs keptLogs) Remove(path string) error {
	if filepath.Ext(path) == filepath.Ext(logPath("", 1)) {
		return errInjected
	}
	return fs.fileSystem.Remove(path)
}

// Rebuild removes a log only if it is damaged, and does not go on beside one that it could not remove.
func TestRebuildStopsAtALogOutOfReach(t *testing.T) {
	looped, damaged := t.TempDir(), t.TempDir()
	must(t, os.Symlink(logPath(looped, 1), logPath(looped, 1)))
	must(t, os.WriteFile(logPath(damaged, 1), bytes.Repeat([]byte("rot"), 100), 0o600))
	if _, err := Rebuild(looped); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("with an unreadable log: %v", err)
	}
	files, err := listFiles(keptLogs{newOSFS()}, damaged)
	must(t, err)
	if err := (&rebuilder{dirFiles: files}).run(); !errors.Is(err, errInjected) {
		t.Errorf("with a log that stays: %v", err)
	}
}

// The loss of an old table must not replace a newer loss of the same keys. The versions between the two would count as current.
func TestOlderLossKeepsANewerOne(t *testing.T) {
	tr := newTrial(t)
	defer tr.close()
	tr.damage()
	tr.write(12, 16, 'b')
	tr.recordLost(12, 16)
	tr.must(tr.Salvage())
	tr.expect(tr.look())
}

func TestTableWithoutAnIntactBlockLosesAllItsKeys(t *testing.T) {
	table := sparseTable(t)
	whole, _ := salvaged(table)
	indexAt, _, _, _ := locateIndex(table, len(table))
	allChecksum := bytes.Clone(table)
	clear(allChecksum[:indexAt])
	binary.BigEndian.PutUint32(allChecksum[indexAt-lengthBytes:], uint32(indexAt-lengthBytes-1)) // leaves the block one byte
	for _, image := range [][]byte{nil, allChecksum, make([]byte, len(table)), table[:20], {0, 0, 0, 0}, {checksumTag, 0, 0, 0, 2}} {
		kept, lost := salvaged(image)
		expectKeptOrLost(t, whole, kept, lost)
	}
}

// One in 2³² of intact blocks has the checksum 0, which Badger omits.
func TestChecksumsAreThoseOfBadger(t *testing.T) {
	for _, data := range []string{"", "block"} {
		message, err := proto.Marshal(&pb.Checksum{Sum: y.CalculateChecksum([]byte(data), pb.Checksum_CRC32C)})
		if err != nil || !hasChecksum([]byte(data), message) || hasChecksum([]byte("other"), message) {
			t.Errorf("%q with the checksum %x: %v", data, message, err)
		}
	}
}

// baseNames lists files without their directory, as the operating system does.
type baseNames struct{ fileSystem }

func (fs baseNames) List(dir string) ([]string, error) {
	names, err := fs.fileSystem.List(dir)
	for i := range names {
		names[i] = filepath.Base(names[i])
	}
	return names, err
}

// Glean finds all entries of a destroyed block but the one with the damage. If a call of the file system fails, it must say so.
func TestGleanReturnsTheIntactEntriesOrFails(t *testing.T) {
	base := newTrial(t)
	base.damage()
	base.must(errors.Join(base.Salvage(), base.close()))
	base.allowed = []picture{picture{}.with(0, lossKeys, 'd').with(firstDamaged, firstDamaged+1, 'a')}
	for failing, calls := 0, 0; failing <= calls; failing++ { // none fails in the first round
		tr := base.on(base.disk.killed(), fmt.Sprintf("call %d fails", failing))
		tr.must(tr.open())
		tr.fs, calls = baseNames{tr.disk}, 0
		tr.disk.before = func(memfs.Op, string) error {
			if calls++; calls == failing {
				return errInjected
			}
			return nil
		}
		_, err := tr.Glean(asideDir)
		if tr.disk.before = nil; !errors.Is(err, errInjected) {
			tr.must(errors.Join(err, tr.ForgetLost(engine.KeyRange{})))
			tr.expect(tr.look())
		} else {
			calls = failing + 1
		}
		tr.must(tr.close())
	}
}

func TestWrittenTogether(t *testing.T) {
	tr := newTrial(t)
	defer tr.close()
	tr.write(2, 4, 'b')
	ask := func(numbers ...int) (bool, error) {
		var keys [][]byte
		for _, n := range numbers {
			keys = append(keys, []byte(modelKey(n)))
		}
		v := tr.view()
		defer v.Close()
		return v.WrittenTogether(keys)
	}
	for keys, want := range map[[2]int]bool{{2, 3}: true, {1, 4}: true, {1, 2}: false, {lossKeys, lossKeys + 1}: false} {
		if got, err := ask(keys[:]...); got != want || err != nil {
			t.Errorf("keys %v: %t, %v", keys, got, err)
		}
	}
	tr.damage()
	if got, err := ask(firstDamaged, firstDamaged+1); got || !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("in a damaged block: %t, %v", got, err)
	}
}

// A loss that reached beyond its table would take intact keys of other tables, perhaps from the last replica.
func TestLossEndsWithItsTable(t *testing.T) {
	for _, atOpen := range []bool{false, true} {
		tr := newTrial(t)
		tr.must(tr.Compact())
		table := tr.tables()[1]
		if !atOpen { // on level 0 only the open table knows its last key
			tr.write(5, 8, 'c')
			tr.write(20, 22, 'd')
			table = tr.tables()[1]
		}
		want := tr.allowed[0]
		for n := range lossKeys {
			if key := []byte(modelKey(n)); table.overlaps(key, keyAfter(key)) {
				want = want.lose(n, n+1)
			}
		}
		tr.change(table, func(b []byte) { clear(b[:table.index.at]) })
		if table.markDamaged(); atOpen {
			tr.damaged = true
			tr.must(errors.Join(tr.close(), tr.open()))
		}
		tr.must(tr.Salvage())
		if got := tr.look(); got != want || got.inLoss[lossKeys-1] {
			t.Errorf("at Open: %t: %q, want %q", atOpen, got, want)
		}
		tr.must(tr.close())
	}
}

// badCache is a disk whose page cache damages the index of a table. Direct reads find it intact.
type badCache struct {
	*testDisk
	table *tableFile
	kind  rot.Kind
}

func (fs badCache) OpenReader(path string, direct bool) (reader, error) {
	if direct || path != fs.table.path {
		return fs.testDisk.OpenReader(path, direct)
	}
	contents := fs.table.contents()
	fs.kind.Apply(contents, fs.table.index.at)
	return newDisk(image{nameOf(path): contents}).Open(path)
}

func TestScrubReportsDamageThatIsNotOnTheDisk(t *testing.T) {
	rot.Each(t, testScrubReportsDamageThatIsNotOnTheDisk)
}

func testScrubReportsDamageThatIsNotOnTheDisk(t *testing.T, kind rot.Kind) {
	for name, damage := range map[string]func(*trial, *tableFile){
		"index in the page cache": func(tr *trial, table *tableFile) { tr.tree.files.fs = badCache{tr.disk, table, kind} },
		"met by a read, and gone": func(_ *trial, table *tableFile) { table.markDamaged() },
	} {
		tr := newTrial(t)
		damage(tr, tr.tables()[0])
		if err := tr.Scrub(t.Context(), nil); !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
		tr.must(tr.close())
	}
}

// Scrub marks a table long before it returns. A merge that needs the table must not wait for that.
func TestRefusedMergeReportsDamage(t *testing.T) { rot.Each(t, testRefusedMergeReportsDamage) }

func testRefusedMergeReportsDamage(t *testing.T, kind rot.Kind) {
	l := newLayered(t, 256)
	spoil(t, kind, l.tables()[2].path, 800)
	if err := l.Scrub(t.Context(), nil); !errors.Is(err, engine.ErrCorrupt) {
		t.Fatal(err)
	}
	l.takeToken()
	if err := l.Compact(); !errors.Is(err, engine.ErrCorrupt) || !l.takeToken() {
		t.Errorf("no token after: %v", err)
	}
}

// The caller's error must not get lost, and a loss beyond the last key that it wants is none of its business.
func TestScansEndWhereTheCallerSays(t *testing.T) {
	tr := newTrial(t)
	defer tr.close()
	tr.recordLost(10, 12)
	v := tr.view()
	defer v.Close()
	for reverse, first := range map[bool]int{false: 0, true: lossKeys - 1} {
		for _, stop := range []error{nil, errInjected} {
			var got []string
			err := v.ScanWithDeletions(engine.KeyRange{}, reverse, true, func(key, value []byte, _ bool) (bool, error) {
				got = append(got, string(key)+string(value))
				return stop != nil, stop
			})
			if !slices.Equal(got, []string{modelKey(first)}) || !errors.Is(err, stop) {
				t.Errorf("reverse: %t, ended with %v: %.20q, %v", reverse, stop, got, err)
			}
		}
	}
}
