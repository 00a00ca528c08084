//go:build unix

package redis_test

import (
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
