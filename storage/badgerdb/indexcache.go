package badgerdb

import (
	"cmp"
	"math/rand/v2"
	"sync/atomic"
)

const (
	defaultIndexBytes = 16 << 20
	// cacheWays is the number of adjacent slots in which a page may be.
	cacheWays = 4
)

// indexCache keeps verified pages of indexes. It takes no lock. A new page replaces a random one of those in its slots.
type indexCache struct{ slots []atomic.Pointer[indexPage] }

// indexPage is never changed.
type indexPage struct {
	table  uint64
	number int
	data   []byte
}

func newIndexCache(bytes int64) *indexCache {
	return &indexCache{make([]atomic.Pointer[indexPage], max(cmp.Or(bytes, defaultIndexBytes)/indexPageBytes, cacheWays))}
}

func (c *indexCache) ways(table uint64, number int) []atomic.Pointer[indexPage] {
	hash := (table<<20 + uint64(number)) * 0x9E3779B97F4A7C15
	first := (hash >> 32) * uint64(len(c.slots)-cacheWays+1) >> 32
	return c.slots[first:][:cacheWays]
}

// get returns nil if the page is not cached.
func (c *indexCache) get(table uint64, number int) []byte {
	ways := c.ways(table, number)
	for i := range ways {
		if p := ways[i].Load(); p != nil && p.table == table && p.number == number {
			return p.data
		}
	}
	return nil
}

func (c *indexCache) add(p *indexPage) {
	ways := c.ways(p.table, p.number)
	for i := range ways {
		if ways[i].CompareAndSwap(nil, p) {
			return
		}
	}
	ways[rand.N(cacheWays)].Store(p)
}

// drop frees the pages of a table that has so many.
func (c *indexCache) drop(table uint64, pages int) {
	for number := range pages {
		ways := c.ways(table, number)
		for i := range ways {
			if p := ways[i].Load(); p != nil && p.table == table {
				ways[i].CompareAndSwap(p, nil)
			}
		}
	}
}
