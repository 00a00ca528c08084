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

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

// sparse is an engine with many keys on the last level, and two tables on level 0. Each of those overwrites, creates or deletes every
// hundredth key. It sets damaged tables aside.
type sparse struct {
	*Engine
	t       *testing.T
	config  Config
	level   feature.Level
	want    map[string]string // empty for an absent key
	written map[string]bool   // by the tables of level 0
}

func newSparse(t *testing.T, level feature.Level, rng *rand.Rand) *sparse {
	s := &sparse{t: t, level: level, config: quiet(t.TempDir()), want: make(map[string]string), written: make(map[string]bool)}
	s.config.Salvage, s.config.Aside = true, t.TempDir()
	s.restart()
	t.Cleanup(func() { must(t, s.Close()) })
	must(t, s.Raise(level))
	for layer := range 3 {
		var writes []engine.Write
		for n := range 5000 {
			if layer == 0 && n%10 == 0 || layer > 0 && rng.IntN(100) > 0 {
				continue
			}
			w := engine.Write{Key: []byte(modelKey(n)), Deleted: layer > 0 && rng.IntN(3) == 0}
			if !w.Deleted {
				w.Value = fmt.Appendf(nil, "%d%0*d", layer, min(layer, 1)*700, n)
			}
			writes = append(writes, w)
			s.want[modelKey(n)], s.written[modelKey(n)] = string(w.Value), layer > 0
		}
		if must(t, s.WriteAll(writes)); layer == 0 {
			must(t, s.Compact())
		}
	}
	return s
}

func (s *sparse) restart() {
	if s.Engine != nil {
		must(s.t, s.Close())
	}
	e, err := Open(s.config)
	must(s.t, err)
	s.Engine = e
}

// lose zeroes a sector of a table, and has a start salvage it. It returns the file that is set aside.
func (s *sparse) lose(table *tableFile, at int) string {
	must(s.t, rot.Sector.File(table.path, at))
	s.restart()
	aside, _ := filepath.Glob(filepath.Join(s.config.Aside, fmt.Sprintf("%06d-*", table.id)))
	return aside[0]
}

// recovered counts the keys that a Get refuses.
type recovered struct {
	refused int // also by Recover
	foreign int // that no table of level 0 had
	kept    int // of foreign
}

// recoverAll checks that Recover returns only newest versions, and that ScanRemains names their keys.
func (s *sparse) recoverAll() (n recovered) {
	s.t.Helper()
	r := s.RecoveryView()
	defer r.Close()
	var named []string
	must(s.t, r.ScanRemains(engine.KeyRange{}, func(key []byte) (bool, error) {
		if len(named) > 0 && named[len(named)-1] >= string(key) {
			return false, fmt.Errorf("%s is out of order", key)
		}
		named = append(named, string(key))
		return true, nil
	}))
	for key, want := range s.want {
		if _, err := r.Get([]byte(key)); !errors.Is(err, engine.ErrCorrupt) {
			continue
		}
		if !s.written[key] {
			n.foreign++
		}
		_, isNamed := slices.BinarySearch(named, key)
		switch got, err := r.Recover([]byte(key), nil); {
		case errors.Is(err, engine.ErrCorrupt):
			n.refused++
		case string(got) != want, want == "" && !errors.Is(err, engine.ErrNotFound), want != "" && !isNamed:
			s.t.Fatalf("%s: %.8q, %v; want %.8q; the scan names it: %t", key, got, err, want, isNamed)
		case !s.written[key]:
			n.kept++
		}
	}
	return n
}

func (s *sparse) expectMostKept() {
	s.t.Helper()
	n := s.recoverAll()
	if s.t.Logf("%+v", n); n.foreign == 0 || n.kept*100 < n.foreign*97 {
		s.t.Errorf("%d of %d keys are kept that no damaged table had", n.kept, n.foreign)
	}
}

// bothFormats runs a test with losses that are stored without their origins, and with them.
func bothFormats(t *testing.T, test func(*testing.T, *sparse)) {
	for _, level := range []feature.Level{feature.LargeEngines, feature.NarrowLosses} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { test(t, newSparse(t, level, rand.New(rand.NewPCG(1, 2)))) })
	}
}

func TestRecoveryKeepsWhatNoDamagedTableHad(t *testing.T) {
	bothFormats(t, func(t *testing.T, s *sparse) {
		for _, table := range slices.Backward(s.tables()[:2]) {
			s.lose(table, rot.SectorBytes)
			s.expectMostKept()
		}
		must(t, s.Compact())
		s.restart()
		s.expectMostKept()
	})
}

// Release 0.4.0 drops the part of a loss that a newer one overlaps.
func TestRecoveryAsksAllTablesForALossWithoutOrigin(t *testing.T) {
	s := newSparse(t, feature.LargeEngines, rand.New(rand.NewPCG(1, 2)))
	older := s.lose(s.tables()[1], rot.SectorBytes)
	s.lose(s.tables()[0], rot.SectorBytes)
	all := s.tree.currentLosses()
	newest := all[len(all)-1]
	must(t, s.ForgetLost(newest.KeyRange))
	must(t, s.tree.recordLost(newest.version, unknownOrigin, newest.KeyRange))
	must(t, s.Raise(feature.Newest))
	s.restart()
	s.expectMostKept()
	must(t, os.Truncate(older, 100))
	if n := s.recoverAll(); n.kept > 0 {
		t.Errorf("with a table of unknown keys: %+v", n)
	}
}

func TestRecoveryNeedsTheTableOfTheLoss(t *testing.T) {
	bothFormats(t, func(t *testing.T, s *sparse) {
		table, other := s.tables()[0], s.tables()[1].contents()
		aside := s.lose(table, rot.SectorBytes)
		for i, spoil := range []func() error{
			func() error { return rot.Bit.File(aside, table.index.at+table.index.filter) },
			func() error { return rot.Sector.File(aside, table.index.at+table.index.filter) },
			func() error { return os.WriteFile(aside, other, 0o600) },
			func() error { return os.WriteFile(aside, s.tables()[0].contents(), 0o600) }, // its replacement has the same version
			func() error { return os.Truncate(aside, 0) },
			func() error { return os.RemoveAll(s.config.Aside) },
		} {
			must(t, spoil())
			if n := s.recoverAll(); n.kept > 0 || n.foreign == 0 {
				t.Errorf("case %d: %+v", i, n)
			}
		}
	})
}

// The disk has refused a sector of a block or of the index for so long that the table was replaced.
func TestRecoveryReadsATableThatIsWholeAgain(t *testing.T) {
	s := newSparse(t, feature.Newest, rand.New(rand.NewPCG(1, 2)))
	for i, table := range s.tables()[:2] {
		whole := table.contents()
		must(t, os.WriteFile(s.lose(table, []int{rot.SectorBytes, table.index.at}[i]), whole, 0o600))
	}
	must(t, s.Compact())
	if n := s.recoverAll(); n.refused > 0 || n.foreign == 0 {
		t.Errorf("%+v", n)
	}
}

// Tables and their replacements lose random sectors. The files that are set aside stay, vanish, or become whole.
func TestRecoveryRevivesNothing(t *testing.T) {
	kept := 0
	for n := range seed.Series(t, tier.Pick(4, 12)) {
		rng := rand.New(rand.NewPCG(n, 3))
		s := newSparse(t, feature.Newest, rng)
		for range 4 {
			table := s.tables()[rng.IntN(len(s.tables()))]
			whole := table.contents()
			switch aside := s.lose(table, rng.IntN(len(whole))); rng.IntN(4) {
			case 0:
				must(t, os.Remove(aside))
			case 1:
				must(t, os.WriteFile(aside, whole, 0o600))
			}
			if rng.IntN(5) == 0 {
				must(t, s.Compact())
			}
		}
		kept += s.recoverAll().kept
	}
	if kept == 0 {
		t.Error("no key was recovered")
	}
}

func TestRecoveryTrustsAChunkOfTheCommitOfItsHead(t *testing.T) {
	e := openLikeANode(t, t.TempDir(), newOSFS())
	must(t, e.WriteAll(writesOf(0, 4, 'a')))
	must(t, e.WriteAll(writesOf(1, 2, 'b')))
	must(t, e.RecordLost(keyRange(2, 4)))
	r := e.RecoveryView()
	defer r.Close()
	for head, want := range []error{0: nil, 1: engine.ErrCorrupt, 2: engine.ErrCorrupt} {
		got, err := r.Recover([]byte(modelKey(3)), []byte(modelKey(head)))
		if !errors.Is(err, want) || err == nil && !bytes.HasPrefix(got, []byte("a")) {
			t.Errorf("with key %d as its head: %.8q, %v; want %v", head, got, err, want)
		}
	}
}

func TestOnlyRaiseStoresPrefixesAndOrigins(t *testing.T) {
	bothFormats(t, func(t *testing.T, s *sparse) {
		s.lose(s.tables()[0], rot.SectorBytes)
		st, _, err := readState(s.fs, s.dir)
		must(t, err)
		want := s.level >= feature.NarrowLosses
		got := []bool{st.narrow, len(s.tables()[0].prefixes) > 0, s.tree.currentLosses()[0].origin != unknownOrigin}
		if slices.Contains(got, !want) {
			t.Errorf("marked, prefixes, origins: %v", got)
		}
	})
}

// A merge that overwrites values by others of their size can give its table the summary of the one that it replaces.
func TestRecoveryTakesNoOlderTableOfTheSameOrigin(t *testing.T) {
	s := &sparse{t: t, config: quiet(t.TempDir()), want: make(map[string]string)}
	s.config.Salvage = true
	s.config.Aside = t.TempDir()
	s.restart()
	t.Cleanup(func() { must(t, s.Close()) })
	must(t, s.Raise(feature.Newest))
	for range 3 {
		must(t, s.WriteAll(writesOf(900, 901, 'a')))
	}
	tableOf := func(version uint64) *tableFile { // only key 10 has that version
		b := s.tree.newBuilder()
		defer b.close()
		for n := range 40 {
			key := []byte(modelKey(n))
			commit := uint64(3)
			if n == 10 {
				commit = version
			}
			value := fmt.Appendf(nil, "%d%0501d", commit, n)
			s.want[string(key)] = string(value)
			b.add(y.KeyWithTs(key, commit), y.ValueStruct{Value: appendWithChecksum(nil, key, value)})
		}
		table, err := b.write()
		must(t, err)
		return table
	}
	older := tableOf(1)
	must(t, s.tree.setAside(older, older.contents())) // as after damage in the page cache
	must(t, s.tree.discard([]*tableFile{older}))
	table := tableOf(2)
	if table.origin(1) != older.origin(1) {
		t.Fatal("the summaries differ")
	}
	must(t, s.tree.install(edit{add: []*tableFile{table}, level: lastLevel}))
	aside := s.lose(table, rot.SectorBytes)
	must(t, os.Rename(aside, aside+".away"))
	s.recoverAll()
	must(t, os.Rename(aside+".away", aside))

	files, err := filepath.Glob(filepath.Join(s.config.Aside, "*"))
	must(t, err)
	must(t, os.Rename(files[0], aside+tableSuffix)) // as if the older table had the same number
	if s.recoverAll().refused == 0 {
		t.Error("no key is lost")
	}
	must(t, rot.Sector.File(aside, table.index.at))
	s.recoverAll()
}

// The installation of a replica can delete a chunk and write its item in one commit, and write the chunk in the next one.
func TestRecoveryTrustsNoDeletedChunk(t *testing.T) {
	e := openLikeANode(t, t.TempDir(), newOSFS())
	head, chunk := []byte(modelKey(0)), []byte(modelKey(1))
	must(t, e.WriteAll([]engine.Write{{Key: head, Value: []byte("a")}, {Key: chunk, Deleted: true}}))
	must(t, e.WriteAll(writesOf(2, 3, 'b')))
	must(t, e.RecordLost(engine.OnlyKey(chunk)))
	r := e.RecoveryView()
	defer r.Close()
	if _, err := r.Recover(chunk, head); !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("%v; only after ErrCorrupt does the caller ask other replicas", err)
	}
}

// Keys are deleted before and after their table is lost. Merges must keep those deletions, since the table may become whole.
func TestRecoveryRevivesNoKeyWhoseDeletionWasMerged(t *testing.T) {
	s := newSparse(t, feature.Newest, rand.New(rand.NewPCG(1, 2)))
	deleteEveryThird := func(first int) {
		var writes []engine.Write
		for n := first; n < 5000; n += 3 {
			writes = append(writes, engine.Write{Key: []byte(modelKey(n)), Deleted: true})
			s.want[modelKey(n)] = ""
		}
		must(t, s.WriteAll(writes))
	}
	table := s.tables()[2]
	whole := table.contents()
	deleteEveryThird(0)
	must(t, rot.Sector.File(table.path, 2*rot.SectorBytes))
	if err := s.Compact(); !errors.Is(err, engine.ErrCorrupt) {
		t.Fatalf("the merge into the damaged table: %v", err)
	}
	aside := s.lose(table, 3*rot.SectorBytes)
	deleteEveryThird(1)
	must(t, s.Compact())
	must(t, os.WriteFile(aside, whole, 0o600))
	if n := s.recoverAll(); n.refused > 0 || n.kept == 0 {
		t.Errorf("%+v", n)
	}
}
