package badgerdb

import (
	"math/rand/v2"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
)

// A table is compressed when it leaves level 0. From then on it moves down without a copy. One that does not compress is copied only to
// the last two levels.
func TestCompressionOnTheWayDown(t *testing.T) {
	for name, random := range map[string]bool{"zeros": false, "random": true} {
		t.Run(name, func(t *testing.T) {
			e, rng := openLikeANode(t, t.TempDir(), &countingFS{fileSystem: newOSFS()}), rand.NewChaCha8([32]byte{})
			writes := make([]engine.Write, 200)
			for n := range writes {
				if writes[n] = (engine.Write{Key: manyKey(n), Value: make([]byte, 1000)}); random {
					_, _ = rng.Read(writes[n].Value) // never fails
				}
			}
			must(t, e.WriteAll(writes))
			e.compactor.merging.Lock()
			defer e.compactor.merging.Unlock()
			if e.tables()[0].compressed {
				t.Error("level 0 is compressed")
			}
			for level := 1; level <= lastLevel; level++ {
				before := e.tables()[0]
				m := newMerger(e.tree, level, before)
				m.outputBytes = defaultPolicy().tableBytes
				must(t, m.run())
				after, wantCopy := e.tables()[0], level == 1 || random && level >= lastLevel-1
				if copied := after != before; copied != wantCopy || after.compressed == random {
					t.Errorf("level %d: copied %t, compressed %t", level, copied, after.compressed)
				}
			}
		})
	}
}
