package badgerdb

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/test/seed"
)

// storedVersion is an entry of a table, without its value.
type storedVersion struct {
	table  *tableFile
	commit uint64
	meta   byte
}

// layeredLevels returns levels whose tables overlap, and have several versions of some keys. It also returns all versions by their keys.
func layeredLevels(t *testing.T, rng *rand.Rand) (*levels, map[string][]storedVersion) {
	g := newGarbageTest(t)
	for round := range 6 {
		view := g.View() // it keeps the versions before this round
		t.Cleanup(view.Close)
		every := 1 + rng.IntN(1<<round)
		g.write(func(int) bool { return rng.IntN(every) == 0 }, []int{-1, 10, 5000}[rng.IntN(3)])
	}
	g.compactor.merging.Lock()
	t.Cleanup(g.compactor.merging.Unlock)
	l, err := g.tree.acquire()
	must(t, err)
	t.Cleanup(l.release)
	all := make(map[string][]storedVersion)
	for _, table := range slices.Concat(l.runs()...) {
		c := newCursor([]*tableFile{table}, false, &err)
		for c.Rewind(); c.valid; c.Next() {
			key := string(y.ParseKey(c.key))
			all[key] = append(all[key], storedVersion{table, y.ParseTs(c.key), c.value.Meta})
		}
		c.release()
		must(t, err)
	}
	return l, all
}

// TestLookupsFindWhatTheTablesHave asks for dense and sparse keys, mostly in ascending order. With damage, an answer must still be right
// or an error, because a wrong "absent" would drop a deletion and bring its key back.
func TestLookupsFindWhatTheTablesHave(t *testing.T) {
	rng := seed.Rand(t)
	for _, damaged := range []bool{false, true, false, true} {
		synctest.Test(t, func(t *testing.T) {
			l, all := layeredLevels(t, rng)
			tables := slices.Concat(l.runs()...)
			for i := 0; damaged && i < len(tables); i += 2 {
				flipByteOfBlock(t, tables[i], rng)
			}
			answered, failed := 0, 0
			var ls lookups
			defer ls.close()
			for _, stride := range []int{2, 8, 200, 3} { // each pass begins before the end of the last one
				for n := 0; n < 2100; n += rng.IntN(stride) {
					key := garbageKey(n)
					without := []*tableFile{tables[rng.IntN(len(tables))]}
					commit := 1 + rng.Uint64N(l.commit)
					want := y.ValueStruct{Version: rng.Uint64N(commit) * rng.Uint64N(2)}
					got, err := ls.newest(l, without, key, want.Version, commit)
					for _, v := range all[string(key)] {
						if v.table != without[0] && v.commit > want.Version && v.commit <= commit {
							want = y.ValueStruct{Meta: v.meta, Version: v.commit}
						}
					}
					switch {
					case err != nil:
						failed++
					case got.Version != want.Version || got.Meta != want.Meta:
						t.Fatalf("%s up to commit %d: got %+v, want %+v", key, commit, got, want)
					default:
						answered++
					}
				}
			}
			if answered < failed || damaged != (failed > 0) {
				t.Errorf("%d lookups were answered, and %d have failed; with damage: %t", answered, failed, damaged)
			}
		})
	}
}

func flipByteOfBlock(t *testing.T, table *tableFile, rng *rand.Rand) {
	file, err := os.OpenFile(table.path, os.O_RDWR, 0)
	must(t, err)
	at, b := int64(rng.IntN(table.index.at)), []byte{0}
	_, err = file.ReadAt(b, at)
	must(t, err)
	_, err = file.WriteAt([]byte{^b[0]}, at)
	must(t, err)
	must(t, file.Close())
}
