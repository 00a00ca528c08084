package datacmd

import (
	"hash/maphash"
	"slices"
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
	return len(c.hashes) - len(slices.Compact(c.hashes)), true
}
