package badgerdb

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// coldTable is an engine with one table of 4 MiB on its last level. The table has the keys with even numbers.
type coldTable struct {
	*Engine
	t     *testing.T
	fs    *meteredFS
	keys  int
	value []byte
}

func newColdTable(t *testing.T, valueBytes int) *coldTable {
	c := &coldTable{t: t, fs: &meteredFS{fileSystem: newOSFS()}, value: make([]byte, valueBytes)}
	c.Engine = openLikeANode(t, t.TempDir(), c.fs)
	for range 2 { // so that gets ask for a later version than the table has
		must(t, c.WriteAll([]engine.Write{{Key: []byte("\x00\x00"), Deleted: true}}))
	}
	b := c.tree.newBuilder()
	defer b.close()
	for ; b.bytes < defaultPolicy().tableBytes; c.keys++ {
		key := manyKey(2 * c.keys)
		b.add(y.KeyWithTs(key, 1), y.ValueStruct{Value: appendWithChecksum(nil, key, c.value)})
	}
	table, err := b.write()
	must(t, err)
	must(t, c.tree.install(edit{remove: c.tables(), add: []*tableFile{table}, level: lastLevel}))
	return c
}

// pagesPerGet returns the mean number of pages that a get of a random key reads, if neither the engine nor the kernel has cached one.
func (c *coldTable) pagesPerGet(present bool) float64 {
	const gets = 500
	v, rng, before := c.View(), rand.New(rand.NewPCG(1, 2)), c.fs.read.Load()
	defer v.Close()
	for range gets {
		c.fs.cached.Clear()
		for i := range c.tree.pages.slots {
			c.tree.pages.slots[i].Store(nil)
		}
		n, want, wantErr := 2*rng.IntN(c.keys), c.value, error(nil)
		if !present {
			n, want, wantErr = n+1, nil, engine.ErrNotFound
		}
		if got, err := v.Get(manyKey(n)); !bytes.Equal(got, want) || !errors.Is(err, wantErr) {
			c.t.Fatalf("key %d has %d bytes: %v", n, len(got), err)
		}
	}
	return float64(c.fs.read.Load()-before) / indexPageBytes / gets
}

// A block lies in two pages. Beside those a get needs one page of the index's list, and one of its records. An absent key mostly needs
// only the filter. Badger's hash spreads consecutive numbers badly, so up to a third of these keys are false positives.
func TestColdGetReadsAboutABlock(t *testing.T) {
	for _, valueBytes := range []int{16, 256, 4000} {
		t.Run(fmt.Sprint(valueBytes), func(t *testing.T) {
			c := newColdTable(t, valueBytes)
			present, absent := c.pagesPerGet(true), c.pagesPerGet(false)
			if t.Logf("pages: %.1f for a key, %.1f for an absent one", present, absent); present > 4.5 || absent > 3.8 {
				t.Error("want at most 4.5 and 3.8")
			}
		})
	}
}
