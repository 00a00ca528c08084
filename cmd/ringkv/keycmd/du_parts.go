package keycmd

import (
	"cmp"
	"slices"
	"strings"
)

// keyUsage is the size of a set of keys.
type keyUsage struct {
	Keys  int64 `json:"keys"`
	Bytes int64 `json:"bytes"` // of keys and values
}

func (u *keyUsage) add(other keyUsage) {
	u.Keys += other.Keys
	u.Bytes += other.Bytes
}

// keyPart is all keys that begin with a name which ends in a separator, or the one key with a name that does not.
type keyPart struct {
	name string
	keyUsage
}

// otherParts is the sum of the parts that are not among the largest.
type otherParts struct {
	Parts int64 `json:"parts"`
	keyUsage
}

// partCounter finds the largest parts below a prefix. Keys must arrive in byte order. The keys of a part then follow each other, so each
// part is complete when the next one begins. The result is exact, although the counter keeps at most twice limit parts.
type partCounter struct {
	prefix string
	limit  int

	parts  []keyPart // the last one may still grow
	others otherParts
	total  keyUsage
}

// add counts a key, which has the prefix.
func (c *partCounter) add(key string, valueBytes int) {
	name := key
	if i := strings.IndexAny(key[len(c.prefix):], "/:"); i >= 0 {
		name = key[:len(c.prefix)+i+1]
	}
	if len(c.parts) == 0 || c.parts[len(c.parts)-1].name != name {
		if len(c.parts)/2 >= c.limit {
			c.keepLargest()
		}
		c.parts = append(c.parts, keyPart{name: name})
	}
	usage := keyUsage{Keys: 1, Bytes: int64(len(key) + valueBytes)}
	c.parts[len(c.parts)-1].add(usage)
	c.total.add(usage)
}

// keepLargest sorts the parts, which must be complete, and moves those beyond the limit to others.
func (c *partCounter) keepLargest() {
	slices.SortFunc(c.parts, func(a, b keyPart) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.name, b.name)) })
	kept := min(c.limit, len(c.parts))
	for _, p := range c.parts[kept:] {
		c.others.Parts++
		c.others.add(p.keyUsage)
	}
	c.parts = c.parts[:kept]
}

// result returns the largest parts, the largest first, and the sum of the others. No key may be added afterwards.
func (c *partCounter) result() ([]keyPart, otherParts) {
	c.keepLargest()
	return c.parts, c.others
}
