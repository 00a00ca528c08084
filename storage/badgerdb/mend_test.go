package badgerdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/storage/engine"
)

// sparseTable returns a table of one block whose keys span the whole key space, as a commit of an idle node writes it.
func sparseTable(t *testing.T) []byte {
	e, err := Open(quiet(t.TempDir()))
	must(t, err)
	defer e.Close()
	must(t, e.WriteAll(sparseWrites()))
	return e.tables()[0].contents()
}

func sparseWrites() []engine.Write {
	return []engine.Write{
		{Key: []byte("\x00\x03\x00m"), Value: []byte("bookkeeping")},
		{Key: []byte("\x00\x03\x10gone"), Deleted: true},
		{Key: []byte("\x00\x03\x10new"), Value: []byte("the newest value")},
		{Key: []byte("\x00\x09\x10other"), Value: []byte("another value")},
		{Key: []byte("\xff\xff\x00l"), Value: []byte("12345678")},
	}
}

// salvaged returns the entries that Open would keep of a table, and the ranges that it would lose.
func salvaged(image []byte) (kept map[string]string, lost []engine.KeyRange) {
	return keptOf(new(tableFile).remnants(image))
}

func keptOf(remnants []remnant) (kept map[string]string, lost []engine.KeyRange) {
	kept = make(map[string]string)
	for _, r := range remnants {
		if r.block != nil {
			r.block.each(func(key []byte, value y.ValueStruct) {
				kept[string(key)] = fmt.Sprintf("%d %v", value.Meta, value.Value)
			})
			delete(kept, string(r.doubted))
		}
	}
	return kept, lostRanges(remnants, 1, nil)
}

func inRanges(ranges []engine.KeyRange, key []byte) bool {
	return slices.ContainsFunc(ranges, func(r engine.KeyRange) bool { return r.Contains(key) })
}

// expectKeptOrLost checks that each entry is kept as it was, or is in a lost range.
func expectKeptOrLost(t *testing.T, whole, kept map[string]string, lost []engine.KeyRange) {
	t.Helper()
	for key, value := range kept {
		if whole[key] != value {
			t.Fatalf("%q is kept as %s, and was %s", key, value, whole[key])
		}
	}
	for key := range whole {
		if _, ok := kept[key]; !ok && !inRanges(lost, y.ParseKey([]byte(key))) {
			t.Fatalf("%q is neither kept nor in %q", key, lost)
		}
	}
}

func TestOneBitLosesAtMostItsEntry(t *testing.T) {
	table := sparseTable(t)
	whole, _ := salvaged(table)
	lostKeys := make(map[string]bool)
	for bit := range 8 * len(table) {
		image := bytes.Clone(table)
		image[bit/8] ^= 1 << (bit % 8)
		kept, lost := salvaged(image)
		expectKeptOrLost(t, whole, kept, lost)
		if len(lost) > 1 || len(lost) == 1 && !bytes.Equal(lost[0].End, keyAfter(lost[0].Start)) {
			t.Fatalf("bit %d loses %q", bit, lost)
		}
		for _, r := range lost {
			lostKeys[string(r.Start[groupBytes:])] = true
		}
	}
	if got := slices.Sorted(maps.Keys(lostKeys)); !slices.Equal(got, []string{"gone", "l", "m", "new", "other"}) {
		t.Errorf("bits lose the keys %q: each must be lost by its own bits", got)
	}
}

func TestGarbageLeavesEachEntryKeptOrLost(t *testing.T) {
	table, rng := sparseTable(t), rand.New(rand.NewChaCha8([32]byte{}))
	whole, _ := salvaged(table)
	for range 2000 {
		image := bytes.Clone(table)
		for at, end := rng.IntN(len(image)), 1+rng.IntN(30); end > 0 && at < len(image); at, end = at+1, end-1 {
			image[at] = byte(rng.Uint32())
		}
		kept, lost := salvaged(image)
		expectKeptOrLost(t, whole, kept, lost)
	}
}

func TestEachSectorLeavesEachEntryKeptOrLost(t *testing.T) {
	for _, compressed := range []bool{false, true} {
		for _, table := range [][]byte{sparseTable(t), newLayeredIn(t, 8, compressed).tables()[2].contents()} {
			whole, _ := salvaged(table)
			for at := 0; at < len(table); at += rot.SectorBytes {
				image := bytes.Clone(table)
				rot.Sector.Apply(image, at)
				kept, lost := salvaged(image)
				expectKeptOrLost(t, whole, kept, lost)
			}
		}
	}
}

// Salvage holds up all merges, and the worker calls it. So one bad sector must not take seconds, also among large values.
func TestSalvageOfACompressedTableIsQuick(t *testing.T) {
	e, rng := openLikeANode(t, t.TempDir(), newOSFS()), rand.New(rand.NewPCG(1, 2))
	e.Started()
	var writes []engine.Write
	for n := range 40 {
		var value []byte
		for len(value) < engine.MaxValueBytes {
			value = fmt.Appendf(value, `{"id":%d,"user":"%x","state":"paid","sum":%d},`, rng.Uint32(), rng.Uint64(), rng.IntN(1000))
		}
		writes = append(writes, engine.Write{Key: []byte(modelKey(n)), Value: value[:engine.MaxValueBytes]})
	}
	must(t, e.WriteAll(writes))
	must(t, e.Compact())
	table := e.tables()[0]
	must(t, rot.Sector.File(table.path, 20*rot.SectorBytes))
	if e.Scrub(t.Context(), nil) == nil || !table.compressed {
		t.Fatal("the table is intact, or not compressed")
	}
	for n, r := range table.remnants(table.contents()) {
		if r.decompressions != 1 {
			t.Errorf("block %d is decompressed %d times", n, r.decompressions)
		}
	}
	if must(t, e.Salvage()); len(e.Lost()) != 1 {
		t.Errorf("lost: %q", e.Lost())
	}
}

// noLinks is a file system on which the directory for damaged tables is on another disk.
type noLinks struct{ fileSystem }

func (noLinks) Link(_, _ string) error { return syscall.EXDEV }

// A damaged table is replaced only when there is space to keep it. Glean finds an entry with a flipped bit there.
func TestDamagedTableIsSetAside(t *testing.T) { rot.Each(t, testDamagedTableIsSetAside) }

func testDamagedTableIsSetAside(t *testing.T, kind rot.Kind) {
	for name, fs := range map[string]fileSystem{"link": newOSFS(), "copy": noLinks{newOSFS()}} {
		for _, atOpen := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", at Open: ", atOpen), func(t *testing.T) {
				l, free := newLayered(t, 256), int64(spareBytes)
				table := l.tables()[2]
				key := slices.IndexFunc(l.want, func(value string) bool { return value != "" && value[0] == '0' })
				at := bytes.Index(table.contents(), []byte(l.want[key]))
				must(t, l.Close())
				c := quiet(l.dir)
				c.Salvage, c.Aside = true, filepath.Join(t.TempDir(), "damaged")
				reopen := func() {
					e, err := open(c, fs, policy{levelZeroTables: 100, levelZeroBytes: 1 << 20}, func(string) (int64, error) { return 1 << 40, nil })
					must(t, err)
					l.Engine = e
				}
				if !atOpen {
					reopen()
				}
				spoil(t, kind, table.path, int64(at)*8)
				damaged, err := os.ReadFile(table.path)
				must(t, err)
				if atOpen {
					reopen()
				} else {
					l.read(t)
					l.setFree(free)
					if err := l.Salvage(); !errors.Is(err, syscall.ENOSPC) || l.tables()[2].path != table.path {
						t.Fatalf("on a full disk: %v", err)
					}
					l.setFree(1 << 40)
					must(t, l.Salvage())
				}
				aside, _ := filepath.Glob(filepath.Join(c.Aside, "*"))
				if len(aside) != 1 {
					t.Fatalf("set aside: %q", aside)
				}
				if got, err := os.ReadFile(aside[0]); !bytes.Equal(got, damaged) {
					t.Errorf("%s differs from the damaged table: %v", aside[0], err)
				}
				corrected, err := l.Glean(c.Aside)
				unreadable := l.expectOnlyLostFails(t)
				if kind == rot.Sector {
					if err != nil || len(unreadable) == 0 || len(corrected) > 0 {
						t.Fatalf("unreadable: %q; corrected: %q, %v", unreadable, corrected, err)
					}
					return
				}
				if err != nil || len(unreadable) != 1 || fmt.Sprint(corrected) != fmt.Sprint(unreadable) {
					t.Fatalf("unreadable: %q; corrected: %q, %v", unreadable, corrected, err)
				}
				must(t, l.ForgetLost(engine.KeyRange{}))
				l.expectWhole(t)
			})
		}
	}
}

func (e *Engine) setFree(bytes int64) {
	e.compactor.merging.Lock()
	defer e.compactor.merging.Unlock()
	e.compactor.free = func(string) (int64, error) { return bytes, nil }
}

func TestPassingReadErrorLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := &trial{t: t, disk: newDisk(nil), allowed: []picture{picture{}.with(0, lossKeys, absent)}, damaged: true}
		tr.must(tr.open())
		tr.write(0, lossKeys, 'a')
		tr.must(tr.close())
		start := time.Now()
		tr.disk.before = func(op memfs.Op, name string) error {
			if op == memfs.OpRead && filepath.Ext(name) == tableSuffix && time.Since(start) < 2*time.Second {
				return syscall.EIO
			}
			return nil
		}
		tr.must(tr.open())
		defer tr.close()
		tr.expect(tr.look())
	})
}

func TestUnknownOptionsAreRefusedUntouched(t *testing.T) {
	for name, change := range map[string]func(set *pb.ManifestChangeSet){
		"compressed":      func(set *pb.ManifestChangeSet) { set.Changes[0].Compression = 1 },
		"encrypted":       func(set *pb.ManifestChangeSet) { set.Changes[0].KeyId = 1 },
		"unknown options": func(set *pb.ManifestChangeSet) { set.Changes[0].ProtoReflect().SetUnknown([]byte{9 << 3, 1}) },
		"unknown fields":  func(set *pb.ManifestChangeSet) { set.ProtoReflect().SetUnknown([]byte{9 << 3, 1}) },
	} {
		set := pb.ManifestChangeSet{Changes: []*pb.ManifestChange{{Id: 1, Op: pb.ManifestChange_CREATE}}}
		change(&set)
		record, err := proto.Marshal(&set)
		must(t, err)
		head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte(manifestMagic), uint32(len(record))), codec.Checksum(record))
		d := newDisk(image{
			manifestName: append(head, record...), stateName: state{phase: phaseClosed, commit: 1}.encode(),
			"000001.sst": []byte("in another format"), "KEYREGISTRY": []byte("keys"),
		})
		d.before = func(op memfs.Op, file string) error {
			if !slices.Contains([]memfs.Op{memfs.OpOpen, memfs.OpRead, memfs.OpList, opClose, opLock, opMkdir}, op) {
				t.Errorf("%s: %s of %s", name, op, file)
			}
			return nil
		}
		err = (&trial{t: t, disk: d, damaged: true}).open()
		if !errors.Is(err, errors.ErrUnsupported) || errors.Is(err, engine.ErrCorrupt) || !bytes.Contains([]byte(err.Error()), []byte(name)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
