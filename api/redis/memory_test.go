//go:build unix

package redis_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestTransactionStaysWithinThePool: a pool lets a claim that has it alone grow to any size. This transaction has few bytes.
func TestTransactionStaysWithinThePool(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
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

// The pool has room for two more commands every half second, so no single wait fails.
func TestDeadlineCountsWaitsForArguments(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		r.run("PING → +PONG")
		pool := c.nodes[0].Memory().Clients
		taken := pool.Size() - budget.Small
		pool.Add(taken)
		stop := every(500*time.Millisecond, func() {
			pool.Add(-2500)
			taken -= 2500
		})
		began := time.Now()
		replies := r.doAll(numbered(100, 100, "SETNX k# "+strings.Repeat("x", 1000)))
		if took := time.Since(began); took > 2600*time.Millisecond || firstAborted(replies) != 0 {
			c.t.Errorf("after %v: %s", took, runsOf(replies))
		}
		stop()
		pool.Add(-taken)
	})
}

func TestRefusedCommandsWaitForNoMemory(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		r.run("PING → +PONG")
		pool := c.nodes[0].Memory().Clients
		pool.Add(pool.Size())
		defer pool.Add(-pool.Size())
		large := slices.Repeat([]string{"SET a " + strings.Repeat("x", 40<<10) + " → -ABORTED…"}, 4)
		began := time.Now()
		r.pipeline(append(large, slices.Repeat([]string{`ECHO a → "a"`}, 700)...)...)
		if took := time.Since(began); took > 2500*time.Millisecond {
			c.t.Errorf("the replies took %v", took)
		}
	})
}

// TestKeysWithLargeValues: commands that need no values work on keys of one partition whose values fit no read.
func TestKeysWithLargeValues(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	inCluster(t, settings{nodes: 2}, func(c *testCluster) {
		r, other, value := c.dial(0), c.dial(1), strings.Repeat("x", 1<<20)
		keys := "absent"
		for i := range 10 {
			r.run(fmt.Sprintf("SET {p}%d %s → +OK", i, value))
			keys += fmt.Sprint(" {p}", i)
		}
		version, eval := c.version("{p}0"), "EVAL 11 "+keys+" | return "
		other.run("EXISTS " + keys + " → :10")
		r.run("EXISTS "+keys+" → :10", "MGET "+keys+" → -ERR…",
			eval+"{redis.call('EXISTS', unpack(KEYS)), #redis.call('GET', KEYS[2])} → *[:10 :1048576]",
			"WATCH "+keys+" → +OK", "MULTI → +OK", "INCR n → +QUEUED", "EXEC → *[:1]")
		if c.version("{p}0") != version {
			c.t.Error("a read has changed a version")
		}
		for _, changes := range [][]string{{"SET {p}0 " + value + " → +OK"}, {"SET absent 1 → +OK", "DEL absent → :1"}} {
			r.run("WATCH " + keys + " → +OK")
			other.run(changes...)
			r.run("MULTI → +OK", "INCR n → +QUEUED", "EXEC → nil")
		}
		r.run(eval+"redis.call('DEL', unpack(KEYS)) → :10", "EXISTS "+keys+" → :0")
	})
}

// TestDeclaredKeysLeaveMemoryForTheScript: a read of several partitions takes its memory twice, here 52 of 80 MiB. A script needs 32.
func TestDeclaredKeysLeaveMemoryForTheScript(t *testing.T) {
	tier.Long(t)
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, value := c.dial(0), strings.Repeat("x", 1<<20)
		for i := range 26 {
			r.run(fmt.Sprintf("SET k%d %s → +OK", i, value))
		}
		r.run("EVAL 26 " + manyKeys(26) + " | return 1 → :1")
	})
}

// TestScriptReadsManyLargeSets: the sets and the script take 68 of 80 MiB, so the indexes of the sets must be small.
func TestScriptReadsManyLargeSets(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		var set strings.Builder
		for i := range 116_000 {
			fmt.Fprintf(&set, "6:%06d,", i)
		}
		for i := range 36 {
			c.http("PUT", fmt.Sprint("/v1/kv/s", i), set.String(), "Content-Type", "application/vnd.ringkv.set")
		}
		c.dial(0).run("EVAL 0 | local n = 0 for i = 0, 35 do n = n + redis.call('SISMEMBER', 's' .. i, 100000 + i) end return n → :36")
	})
}

// TestVersionsAreOfOneMoment counts keys beside large values, while transactions move one key among the partitions.
func TestVersionsAreOfOneMoment(t *testing.T) {
	tier.Long(t)
	inCluster(t, settings{nodes: 2}, func(c *testCluster) {
		r, mover, keys := c.dial(0), c.dial(1), manyKeys(8)
		for i := range 10 {
			r.run(fmt.Sprintf("SET {p}%d %s → +OK", i, strings.Repeat("x", 1<<20)))
			keys += fmt.Sprint(" {p}", i)
		}
		r.run("SET k0 1 → +OK")
		done := make(chan bool, 1)
		go func() {
			for i := range 40 {
				mover.run(fmt.Sprintf("EVAL 2 k%d k%d | redis.call('SET', KEYS[2], 1) return redis.call('DEL', KEYS[1]) → :1", i%8, (i+1)%8))
			}
			done <- true
		}()
		for len(done) == 0 {
			r.run("EXISTS "+keys+" → :11",
				"EVAL 18 "+keys+" | return redis.call('EXISTS', 'k0') == #(redis.call('GET', 'k0') or '') → :1")
		}
	})
}
