package memdb_test

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/storage/memdb"
)

// BenchmarkEngine measures the B-tree under an engine with 10,000 keys. Each commit and each view clones the tree.
func BenchmarkEngine(b *testing.B) {
	e := memdb.New()
	keys := make([][]byte, 10_000)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "key/%05d", i*7919%len(keys))
	}
	must := func(b *testing.B, err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	batch := e.Batch()
	for _, key := range keys {
		must(b, batch.Set(key, key))
	}
	must(b, batch.Commit())

	b.Run("commit", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			key := keys[i%len(keys)]
			batch := e.Batch()
			must(b, batch.Delete(key))
			must(b, batch.Set(key, key))
			must(b, batch.Commit())
		}
	})
	b.Run("get", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			view := e.View()
			_, err := view.Get(keys[i%len(keys)])
			must(b, err)
			view.Close()
		}
	})
	b.Run("scan", func(b *testing.B) {
		view := e.View()
		defer view.Close()
		start, end := []byte("key/05000"), []byte("key/05100")
		for b.Loop() {
			must(b, view.Scan(start, end, false, func(_, _ []byte) (bool, error) { return true, nil }))
		}
	})
}
