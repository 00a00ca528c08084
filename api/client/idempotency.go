package client

import (
	"crypto/rand"
	"strconv"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/idempotency"
	"github.com/ringkv/ringkv/internal/feature"
)

// newIdempotencyKey returns a random idempotency key. From feature.PlacedResponses on, it names the partition of key.
func (c *Client) newIdempotencyKey(key string) string {
	if own := c.cluster.Load(); own != nil && c.isPlacing(*own) {
		return idempotency.NewKey([]byte(key))
	}
	return rand.Text()
}

func (c *Client) isPlacing(cluster string) bool {
	placing := c.placing.Load()
	return placing != nil && *placing == cluster
}

// noteLevel takes the feature level from a response of the client's cluster. The level of a cluster never falls.
func (c *Client) noteLevel(resp *response) {
	if resp.level == "" || c.isPlacing(resp.cluster) {
		return
	}
	if level, _ := strconv.Atoi(resp.level); level >= int(feature.PlacedResponses) {
		c.placing.Store(new(resp.cluster))
	}
}

// setIdempotencyKey makes it safe to send the request again.
func (cl *call) setIdempotencyKey(key string) {
	cl.req.header[api.HeaderIdempotencyKey] = []string{key}
	cl.replayable = true
}
