package client

import (
	"crypto/rand"
	"strconv"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
)

// partitionKeys makes idempotency keys whose records nodes store in a given partition. A transaction in that partition then takes one log
// entry. With a record elsewhere it needs a second partition, and is slower.
type partitionKeys struct {
	ring      *ring.Ring
	principal string // as nodes hash it; if it is wrong, the records lie anywhere
}

// next returns a new idempotency key for the partition of a key.
func (k partitionKeys) next(of []byte) string {
	p, random := k.ring.Partition(of), rand.Text()
	for i := range 16 * k.ring.Partitions() {
		key := random + strconv.Itoa(i)
		if hash := keyformat.IdempotencyHash(k.principal, key); k.ring.Partition(hash[:]) == p {
			return key
		}
	}
	return random // one time in 9 million
}
