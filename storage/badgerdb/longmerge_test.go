package badgerdb

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
)

// One small table of level 5 has a key in each table of level 6, as after a few updates beside a sorted load. A commit arrives for each table
// that a merge writes. The bound is that of TestLevelZeroIsMergedDuringCompact.
func TestLevelZeroIsMergedDuringALongMerge(t *testing.T) {
	const tables = 150
	var (
		e       *Engine
		commits int // that are still to come
		most    float64
	)
	e, err := open(quiet(t.TempDir()), &meteredFS{fileSystem: newOSFS()}, smallPolicy(), func(string) (int64, error) {
		if commits == 0 {
			return 1 << 40, nil
		}
		commits--
		most = max(most, e.compactor.backlog())
		return 1 << 40, e.commit([]engine.Write{{Key: []byte("hot")}})
	})
	must(t, err)
	defer func() { must(t, e.Close()) }()
	e.compactor.stop() // its goroutine
	e.compactor.pacer = newPacer()
	var all, few []engine.Write
	for n := range 3 * tables {
		key := fmt.Appendf(nil, "%04d", n)
		if all = append(all, engine.Write{Key: key, Value: make([]byte, 1000)}); n%3 == 0 {
			few = append(few, engine.Write{Key: key, Value: []byte("new")})
		}
	}
	must(t, e.commit(all))
	must(t, e.Compact())
	must(t, e.commit(few))
	sparse := e.tables()[:1]
	must(t, e.tree.install(edit{remove: sparse, add: sparse, level: lastLevel - 1}))
	commits = tables
	if must(t, e.Compact()); most > 6 {
		t.Errorf("level 0 had %.0f times the tables at which it is merged", most)
	}
}
