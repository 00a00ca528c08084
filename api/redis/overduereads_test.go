//go:build unix

package redis_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// One of the keys reaches its deadline every millisecond. A read in pieces must not spoil its own rounds by letting those expire.
func TestManyKeysAreReadWhileTheyExpire(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		r, keys := c.dial(0), make([]string, 1000)
		for i := range keys {
			keys[i] = fmt.Sprint("k", i)
		}
		const set = "EVAL 0 | for i = %d, 999, 2 do redis.call('SET', 'k'..i, 5, 'PX', 1000 + i) end → nil"
		r.run(fmt.Sprintf(set, 0), fmt.Sprintf(set, 1))
		first := time.Now().Add(1001 * time.Millisecond) // from then on k0 is gone
		time.Sleep(1100 * time.Millisecond)
		for _, name := range []string{"MGET", "EXISTS", "MGET", "EXISTS"} {
			most := len(keys) - int(time.Since(first).Milliseconds())
			got := r.do(name + " " + strings.Join(keys, " ")).String()
			found := strings.Count(got, `"5"`)
			_, _ = fmt.Sscanf(got, ":%d", &found) // of EXISTS
			if found == 0 || found > most {
				c.t.Errorf("%s has found %d keys, want 1 to %d: %.100s", name, found, most, got)
			}
		}
	})
}

// A script follows a pointer to a key that lives at least as long. Their deadline may fall between its two reads.
func TestJobSeesExpiriesInTheirOrder(t *testing.T) {
	const (
		set    = "EVAL 0 | redis.call('SET', '{s}pointer', '{s}data', 'PX', 200) redis.call('SET', '{s}data', 5, 'PX', 200) → nil"
		follow = "EVAL 1 {s}pointer | redis.call('SET', '{s}seen', 1) local key = redis.call('GET', KEYS[1]) return key and redis.call('EXISTS', key)"
	)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(5 * time.Millisecond)
		for node := range c.nodes {
			r, replies := c.dial(node), make(map[string]int)
			for wait := 150 * time.Millisecond; wait < 205*time.Millisecond; wait += 3 * time.Millisecond {
				r.run(set)
				time.Sleep(wait)
				replies[r.do(follow).String()]++
			}
			if len(replies) != 2 || replies[":1"] == 0 || replies["nil"] == 0 {
				c.t.Errorf("node %d: replies %v, want :1 and nil", node, replies)
			}
		}
	})
}

// Readers ask for different sets of the same overdue keys. A transaction for each would take the places of the writers.
func TestCrowdSharesItsExpiries(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		readers := make([]*client, 500)
		for i := range readers {
			readers[i] = c.dial(0)
		}
		readers[0].run("EVAL 0 | for i = 0, 19 do redis.call('SET', '{p}'..i, 5, 'PX', 600) end → nil")
		time.Sleep(pastTTL)
		before := c.appliedEntries()
		var reading sync.WaitGroup
		for i, r := range readers {
			reading.Go(func() { r.run(fmt.Sprintf("MGET {p}%d {p}%d → *[nil nil]", i%20, i/25)) })
		}
		reading.Wait()
		time.Sleep(time.Second) // a follower applies them after the answers
		if n := c.appliedEntries() - before; n == 0 || n > len(readers)/2 {
			c.t.Errorf("%d readers of 20 keys have caused %d log entries", len(readers), n)
		}
	})
}

// appliedEntries returns the sum of the applied indexes at the first node.
func (c *testCluster) appliedEntries() (sum int) {
	for line := range strings.Lines(c.http("GET", "/metrics", "").Body.String()) {
		var partition, index int
		if _, err := fmt.Sscanf(line, `ringkv_partition_applied_index{partition="%d"} %d`, &partition, &index); err == nil {
			sum += index
		}
	}
	return sum
}

// On full disks keys stay overdue. Their readers must neither wait for an expiry, nor leave transactions that cannot end.
func TestReadsOfFullDisksSendNoExpiry(t *testing.T) {
	var free atomic.Int64
	free.Store(100 << 30)
	inCluster(t, settings{nodes: 3, free: &free}, func(c *testCluster) {
		r := c.dial(0)
		r.run("EVAL 0 | for i = 1, 20 do redis.call('SET', 'k'..i, 5, 'EX', 20) end → nil")
		free.Store(0)
		time.Sleep(21 * time.Second)
		r.run("DBSIZE → :20", "EVAL 0 | local n = 0 for i = 1, 20 do n = n + redis.call('GET', 'k'..i) end return n → :100")
		c.wantMetrics("ringkv_transactions_running 0")
		free.Store(100 << 30)
		c.eventually("the keys expire", func() bool { return r.do("DBSIZE").String() == ":0" })
	})
}
