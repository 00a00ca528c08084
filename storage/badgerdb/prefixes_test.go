package badgerdb

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/storage/engine"
)

func TestPrefixesCoverAllKeys(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		keys := make([][]byte, 1+rng.IntN(20))
		for i := range keys {
			for range engine.MinKeyBytes + rng.IntN(10) {
				keys[i] = append(keys[i], "\x00\x01\xff"[rng.IntN(3)])
			}
		}
		slices.SortFunc(keys, bytes.Compare)
		var c prefixCollector
		for _, key := range keys {
			c.add(key)
		}
		lost := engine.KeyRange{Start: keys[rng.IntN(len(keys))], End: slices.Concat(keys, [][]byte{nil})[rng.IntN(len(keys)+1)]}
		parts := c.result().narrow([]engine.KeyRange{lost})
		for _, key := range keys {
			if inRanges(parts, key) != lost.Contains(key) {
				t.Fatalf("%q of %q: %q is narrowed to %q", key, keys, lost, parts)
			}
		}
	}
}

func TestTooManyPrefixesAreUnknown(t *testing.T) {
	var c prefixCollector
	for n := range maxPrefixes + 2 {
		c.add([]byte{byte(n >> 8), byte(n), 0})
		if known := len(c.result()) > 0; known != (n < maxPrefixes) {
			t.Fatalf("%d groups; known: %t", n+1, known)
		}
	}
}

func TestTableOfZerosLosesOnlyItsPrefixes(t *testing.T) {
	e := openLikeANode(t, t.TempDir(), newOSFS())
	must(t, e.WriteAll(sparseWrites()))
	table := e.tables()[0]
	must(t, e.Close())
	must(t, rot.Sector.File(table.path, 0))
	const want = `[{"\x00\x03\x00m" "\x00\x03\x00n"} {"\x00\x03\x10" "\x00\x03\x11"} {"\x00\t\x10other" "\x00\t\x10othes"} ` +
		`{"\xff\xff\x00l" "\xff\xff\x00l\x00"}]`
	if got := fmt.Sprintf("%q", openLikeANode(t, e.dir, newOSFS()).Lost()); got != want {
		t.Errorf("lost: %s\nwant: %s", got, want)
	}
}
