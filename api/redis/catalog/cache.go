package catalog

import (
	"container/list"

	"github.com/ringkv/ringkv/internal/load/budget"
)

// entryMemory is what an entry takes beside its value: its key, and its places in the list and the map.
const entryMemory = 192

// cache keeps the values that were used last. Their memory counts in a pool.
type cache[K comparable, V any] struct {
	pool       *budget.Pool
	room       int64 // bytes that are left
	maxEntries int
	byKey      map[K]*list.Element
	order      list.List // of *entry, the oldest first
}

type entry[K, V any] struct {
	key   K
	value V
	size  int64
}

// newCache returns a cache that takes at most one of so many parts of a pool.
func newCache[K comparable, V any](pool *budget.Pool, parts int64, maxEntries int) *cache[K, V] {
	return &cache[K, V]{pool: pool, room: pool.Size() / parts, maxEntries: maxEntries, byKey: make(map[K]*list.Element)}
}

func (c *cache[K, V]) get(key K) (value V, ok bool) {
	e, ok := c.byKey[key]
	if !ok {
		return value, false
	}
	c.order.MoveToBack(e)
	return c.entryOf(e).value, true
}

// put adds a value of size bytes. A value that is larger than the whole cache only empties it.
func (c *cache[K, V]) put(key K, value V, size int) {
	c.remove(key)
	e := &entry[K, V]{key, value, int64(size) + entryMemory}
	c.byKey[key] = c.order.PushBack(e)
	c.room -= e.size
	c.pool.Add(e.size)
	c.trim(func(V) bool { return c.room < 0 || len(c.byKey) > c.maxEntries })
}

// trim removes the oldest value as long as drop returns true for it.
func (c *cache[K, V]) trim(drop func(V) bool) {
	for e := c.order.Front(); e != nil && drop(c.entryOf(e).value); e = c.order.Front() {
		c.remove(c.entryOf(e).key)
	}
}

func (c *cache[K, V]) clear() { c.trim(func(V) bool { return true }) }

func (c *cache[K, V]) remove(key K) {
	if e, ok := c.byKey[key]; ok {
		delete(c.byKey, key)
		c.order.Remove(e)
		c.room += c.entryOf(e).size
		c.pool.Add(-c.entryOf(e).size)
	}
}

func (*cache[K, V]) entryOf(e *list.Element) *entry[K, V] {
	found, _ := e.Value.(*entry[K, V])
	return found
}
