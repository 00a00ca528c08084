package client

import (
	"fmt"
	"testing"
)

// BenchmarkMirror measures the B-tree of a mirror with 10,000 keys. Each change clones the tree for the readers.
func BenchmarkMirror(b *testing.B) {
	items, c := make([]Item, 10_000), newMirrorCopy()
	for i := range items {
		items[i] = Item{Key: fmt.Sprintf("key/%05d", i*7919%len(items)), Version: 1}
		c.put(&items[i])
	}
	c.complete()
	var m Mirror
	m.copy.Store(c)

	b.Run("change", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			it := &items[i%len(items)]
			it.Version++
			c.put(it)
		}
	})
	b.Run("get", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			m.Get(items[i%len(items)].Key)
		}
	})
	b.Run("range", func(b *testing.B) {
		for b.Loop() {
			for range m.Range("key/05000", "key/05100") {
			}
		}
	})
}
