package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"strconv"

	"github.com/ringkv/ringkv/api"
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

// principal returns what separates the idempotency keys of this client from those of others. It asks nodes until it reaches one, and returns
// "" if that has no access control.
func (c *Client) principal(ctx context.Context) string {
	if c.auth.token() == "" {
		return ""
	}
	cl := getCall("import", api.PathSelf)
	r := c.route(cl)
	for range r.nodes {
		v := c.attempt(ctx, cl, r.next(), r.hasUntried())
		if v.unsent || v.newToken {
			continue
		}
		var self api.Token
		if v.err != nil || json.Unmarshal(v.resp.body, &self) != nil || self.ID == keyformat.OperatorPrincipal {
			return ""
		}
		return self.ID
	}
	return ""
}
