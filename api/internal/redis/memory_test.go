//go:build unix

package redis_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/tier"
)

// TestTransactionStaysWithinThePool: a pool lets a claim that has it alone grow to any size. This transaction has few bytes.
func TestTransactionStaysWithinThePool(t *testing.T) {
	tier.Long(t)
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, emptyMembers := c.dial(0), "SADD s"+strings.Repeat(" ", 450_000)
		r.run("MULTI → +OK", emptyMembers+" → +QUEUED", emptyMembers+" → +QUEUED", emptyMembers+" → -ERR the command needs more memory…",
			"EXEC → -EXECABORT…")
	})
}

// TestFullPool: EXEC still ends its transaction, and the commands of a pipeline do not each wait for memory before the first one runs.
func TestFullPool(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, pool := c.dial(0), c.nodes[0].Memory().Clients
		r.run("PING → +PONG", "MULTI → +OK", "SET a "+strings.Repeat("x", 40<<10)+" → +QUEUED")
		pool.Add(pool.Size())
		defer pool.Add(-pool.Size())
		r.run("EXEC → -ABORTED other large requests…", "PING → +PONG")

		began := time.Now()
		r.pipeline(slices.Repeat([]string{`ECHO a → …`}, 700)...)
		if r.run("PING → +PONG"); time.Since(began) > 2500*time.Millisecond {
			c.t.Errorf("the replies took %v", time.Since(began))
		}
	})
}

// TestKeysWithLargeValues: commands that need no values work on keys whose values fit no read, or leave no memory for a script.
func TestKeysWithLargeValues(t *testing.T) {
	tier.Long(t)
	for _, shape := range []struct {
		name, key   string
		nodes, keys int
	}{{"one partition", "{p}%d", 2, 10}, {"a third of the pool", "k%d", 1, 26}, {"half of the pool", "k%d", 1, 44}} {
		t.Run(shape.name, func(t *testing.T) {
			inCluster(t, settings{nodes: shape.nodes}, func(c *testCluster) {
				r, other, value := c.dial(0), c.dial(shape.nodes-1), strings.Repeat("x", 1<<20)
				first, keys := fmt.Sprintf(shape.key, 0), "absent"
				for i := range shape.keys {
					r.run("SET " + fmt.Sprintf(shape.key, i) + " " + value + " → +OK")
					keys += " " + fmt.Sprintf(shape.key, i)
				}
				version, eval := c.version(first), fmt.Sprintf("EVAL %d %s | ", shape.keys+1, keys)
				for _, r := range []*client{r, other} {
					r.run(fmt.Sprint("EXISTS ", keys, " → :", shape.keys), "MGET "+keys+" → -ERR…",
						fmt.Sprint(eval, "return redis.call('EXISTS', unpack(KEYS)) + #redis.call('GET', KEYS[2]) → :", shape.keys+1<<20))
				}
				r.run("WATCH "+keys+" → +OK", "MULTI → +OK", "INCR n → +QUEUED", "EXEC → *[:1]")
				if c.version(first) != version {
					c.t.Error("a read has changed a version")
				}
				for _, changes := range [][]string{{"SET " + first + " " + value + " → +OK"}, {"SET absent 1 → +OK", "DEL absent → :1"}} {
					r.run("WATCH " + keys + " → +OK")
					other.run(changes...)
					r.run("MULTI → +OK", "INCR n → +QUEUED", "EXEC → nil")
				}
				r.run(fmt.Sprint(eval, "return redis.call('DEL', unpack(KEYS)) → :", shape.keys), "EXISTS "+keys+" → :0")
			})
		})
	}
}
