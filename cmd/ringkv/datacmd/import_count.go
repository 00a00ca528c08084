package datacmd

import (
	"cmp"
	"context"
	"hash/maphash"
	"iter"
	"slices"

	"github.com/ringkv/ringkv/api/client"
)

// maxCountedRows bounds the hashes of a keyCounter to 32 MiB.
const maxCountedRows = 4 << 20

// keyCounter counts the rows of a file whose key an earlier row has. The zero value is ready.
type keyCounter struct {
	seed     maphash.Seed
	hashes   []uint64 // of the first maxCountedRows
	last     string
	unsorted bool // otherwise no key is repeated
	overflow bool
}

func (c *keyCounter) add(key string) {
	if c.hashes == nil {
		c.seed = maphash.MakeSeed()
	}
	c.unsorted = c.unsorted || key <= c.last
	c.last = key
	if c.overflow = len(c.hashes) == maxCountedRows; !c.overflow {
		c.hashes = append(c.hashes, maphash.String(c.seed, key))
	}
}

// repeated returns the number of such rows. It is 0 and not known for a file that is too long, unless that is sorted.
func (c *keyCounter) repeated() (rows int, known bool) {
	if !c.unsorted || c.overflow {
		return 0, !c.unsorted
	}
	slices.Sort(c.hashes)
	for i := 1; i < len(c.hashes); i++ {
		if c.hashes[i] == c.hashes[i-1] {
			rows++
		}
	}
	return rows, true
}

// mayRepeat reports whether the hash of a key was added more than once. Call repeated first, which sorts the hashes.
func (c *keyCounter) mayRepeat(key string) bool {
	hash := maphash.String(c.seed, key)
	i, _ := slices.BinarySearch(c.hashes, hash)
	return i+1 < len(c.hashes) && c.hashes[i+1] == hash
}

// lastOfEachKey returns the items that were counted, without those whose key occurs again later. It reads them once to find these.
func (c *keyCounter) lastOfEachKey(ctx context.Context, items iter.Seq2[client.Item, error]) (iter.Seq2[client.Item, error], error) {
	lastRow := make(map[string]int)
	rows := 0
	for item, err := range items {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		rows++
		if c.mayRepeat(item.Key) {
			lastRow[item.Key] = rows
		}
	}
	return func(yield func(client.Item, error) bool) {
		row := 0
		for item, err := range items {
			row++
			if err == nil && row < lastRow[item.Key] {
				continue
			}
			if !yield(item, err) {
				return
			}
		}
	}, nil
}
