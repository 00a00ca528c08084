//go:build unix

package redis_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestCrowdWithLargeValues: the orders at each node together exceed the size of a transaction.
func TestCrowdWithLargeValues(t *testing.T) {
	inCluster(t, settings{nodes: 2}, func(c *testCluster) {
		c.delay(5 * time.Millisecond) // with twice that, the last order can wait for 1.6 s, and then gets ABORTED
		value := strings.Repeat("x", 1<<20)
		c.crowd(20, 1, func(n int) string {
			return fmt.Sprintf("EVAL 2 stock order:%d %s | redis.call('SET', KEYS[2], ARGV[1]) return redis.call('DECR', KEYS[1])", n, value)
		})
		c.dial(0).run(`GET stock → "-20"`, "STRLEN order:11 → :1048576")
	})
}

// TestCrowdAtALargeHash: a copy of the hash for each job would exceed the memory of a node. A commit for each would exceed their time.
func TestCrowdAtALargeHash(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		r := c.dial(0)
		r.run("HSET article picture " + strings.Repeat("x", 1000<<10) + " → :1")
		c.delay(10 * time.Millisecond)
		c.crowd(300, 1, func(int) string { return "HINCRBY article sold 1" })
		r.run(`HGET article sold → "300"`)
	})
}
