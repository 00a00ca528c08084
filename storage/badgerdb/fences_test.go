package badgerdb

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4/y"
)

// awkwardKey returns a key after a prefix. Such keys are prefixes of each other, have zeros, and often agree in their first eight bytes.
func awkwardKey(rng *rand.Rand, prefix string) []byte {
	parts, key := []string{"\x00", "a", "\xff", "\x00\x00\x00\x00\x00\x00\x00\x00", "abcdefghi"}, prefix
	for range rng.IntN(6) {
		key += parts[rng.IntN(len(parts))]
	}
	return []byte(key)
}

// Fences, and the shortcut for blocks with a single entry, must not change where a seek ends.
func TestSeekFindsWhatASortedListHas(t *testing.T) {
	const prefix, versions = "table/", 4
	e := openLikeANode(t, t.TempDir(), &countingFS{fileSystem: newOSFS()})
	for name, valueBytes := range map[string][]int{"one entry a block": {2100}, "three": {1200}, "mixed": {0, 2100, 2100, 5000}} {
		t.Run(name, func(t *testing.T) {
			rng, b := rand.New(rand.NewPCG(1, 2)), e.tree.newBuilder()
			defer b.close()
			var all [][]byte
			for range 2000 {
				all = append(all, y.KeyWithTs(awkwardKey(rng, prefix), 1+rng.Uint64N(versions)))
			}
			slices.SortFunc(all, y.CompareKeys)
			all = slices.CompactFunc(all, bytes.Equal)
			for _, key := range all {
				b.add(key, y.ValueStruct{Value: make([]byte, valueBytes[rng.IntN(len(valueBytes))])})
			}
			table, err := b.write()
			must(t, err)
			defer table.release()
			if x := &table.index; len(x.fences.blocks) < 4 || x.oneEntryEach != strings.HasPrefix(name, "one") {
				t.Fatalf("%d fences, %d entries, %d blocks", len(x.fences.blocks), table.keys, x.blocks)
			}
			sought := slices.Clone(all)
			for range 2000 {
				key := awkwardKey(rng, []string{prefix, prefix, prefix, "table", "u"}[rng.IntN(5)])
				sought = append(sought, y.KeyWithTs(key, rng.Uint64N(versions+2)))
			}
			for _, key := range sought {
				must(t, checkSeek(table, all, key, false))
				must(t, checkSeek(table, all, key, true))
			}
		})
	}
}

func checkSeek(table *tableFile, all [][]byte, key []byte, reverse bool) (err error) {
	var got, want []byte
	i, found := slices.BinarySearchFunc(all, key, y.CompareKeys)
	if reverse && !found {
		i--
	}
	if i >= 0 && i < len(all) {
		want = all[i]
	}
	c := newCursor([]*tableFile{table}, reverse, &err)
	defer c.release()
	if c.Seek(key); c.Valid() {
		got = c.Key()
	}
	if err == nil && !bytes.Equal(got, want) {
		err = fmt.Errorf("seek %q, reverse %t: at %q, want %q", key, reverse, got, want)
	}
	return err
}
