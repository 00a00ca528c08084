//go:build unix

package redis_test

import (
	"fmt"
	"testing"
	"time"
)

// TestFewBuyersAtEachNodeShareCommits: no queue is long, and each order also updates a wallet. With a commit for each, most are refused.
func TestFewBuyersAtEachNodeShareCommits(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(25 * time.Millisecond)
		order := func(n int) string {
			return fmt.Sprintf("EVAL 2 stock wallet:%d | redis.call('DECR', KEYS[2]) return redis.call('DECR', KEYS[1])", n)
		}
		c.tryCrowd(18, 5, order) // the nodes find the bottleneck
		c.crowd(18, 5, order)
	})
}
