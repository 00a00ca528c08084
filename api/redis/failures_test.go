//go:build unix

package redis_test

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestFailures cuts a node off from the majority. Its clients get their replies in time, nothing overtakes a failed command, and the
// connection works again afterwards.
func TestFailures(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		r, watcher := c.dial(0), c.dial(0)
		c.isolate()
		// The commands behind the first do not fit the port's buffer.
		behind := slices.Repeat([]string{"SET later " + strings.Repeat("x", 1000) + " → -ABORTED an earlier command…"}, 100)
		began := time.Now()
		r.pipeline(slices.Concat([]string{"SETNX first 1 → -UNKNOWN transaction …", "PING → +PONG"}, behind, []string{"MULTI → +OK"})...)
		if took := time.Since(began); took > 2500*time.Millisecond {
			c.t.Errorf("the replies took %v", took)
		}
		watcher.run("GET a → -ABORTED…", "WATCH a → -ABORTED…")

		c.net.Heal()
		c.eventually("the node serves again", func() bool { return c.dial(0).do("MGET a b c d e f g").kind == '*' })
		r.run("SET later 1 → +QUEUED", "EXEC → -ABORTED…")
		watcher.run("MULTI → +OK", "SET later 1 → +QUEUED", "EXEC → -ABORTED…")
		r.run("INCR later → :1")
		watcher.run("MULTI → +OK", "INCR later → +QUEUED", "EXEC → *[:2]")
		c.wantMetrics(`ringkv_redis_commands_total{command="setnx",result="unknown"} 1`, `ringkv_redis_commands_total{command="set",result="aborted"} 100`)
	})
}

// TestStop: a client that got no reply would send its whole pipeline again.
func TestStop(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		r, idle := c.dial(0), c.dial(0)
		idle.run("PING → +PONG")
		for _, n := range c.nodes[1:] {
			c.net.SetLink(c.nodes[0].ip, n.ip, memnet.Link{Delay: 100 * time.Millisecond})
		}
		r.send("INCR a", "MSET a 5 b 1", "INCR a") // these share no commit
		time.Sleep(50 * time.Millisecond)
		c.nodes[0].stop()
		for _, want := range []string{":1", "+OK", ":6", "!closed"} {
			r.expect("the pipeline", want)
		}
		idle.expect("nothing", "!closed")
		c.dial(1).run(`MGET a b → *["6" "1"]`)
	})
}

// TestWaitingReplies: many clients send a whole pipeline before they read.
func TestWaitingReplies(t *testing.T) {
	tier.Long(t)
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, value, pool := c.dial(0), strings.Repeat("x", 1<<20), c.nodes[0].Memory().Clients
		r.run("SET big " + value + " → +OK")
		r.pipeline(slices.Repeat([]string{`GET big → "xxx…`}, 9)...) // too large for one reply
		r.pipeline(slices.Repeat([]string{`GET big → "xxx…`, "ECHO " + value[:100<<10] + ` → "xxx…`, "INCR n → :…"}, 10)...)

		r.send(slices.Repeat([]string{"GET big", "INCR m"}, 100)...)
		time.Sleep(time.Second)
		if used := pool.Used(); used < 60<<20 || used > 70<<20 {
			c.t.Errorf("the waiting replies take %d bytes of the budget", used)
		}
		time.Sleep(5 * time.Second)
		if n, _ := io.Copy(io.Discard, r.in); n > 1<<20 || pool.Used() != 0 {
			c.t.Errorf("the client has got %d bytes after the limit, and %d are taken", n, pool.Used())
		}
	})
}

// TestStalledClientsLoseTheirMemory: clients announce arguments and do not send them, until the pool is full.
func TestStalledClientsLoseTheirMemory(t *testing.T) {
	tier.Long(t)
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		pool := c.nodes[0].Memory().Clients
		for i := range pool.Size()>>20 + 10 {
			r := c.dial(0)
			r.run(fmt.Sprintf("CLIENT SETNAME stalled%d → +OK", i)) // one client would fill only its quota
			r.write("*2\r\n$4\r\nECHO\r\n$1048576\r\n")
		}
		time.Sleep(500 * time.Millisecond)
		if used := pool.Used(); used < pool.Size()/2 || used > pool.Size() {
			c.t.Errorf("%d of %d bytes are taken", used, pool.Size())
		}
		r := c.dial(0)
		r.run("SET small 1 → +OK")
		c.eventually("a script gets its memory", func() bool { return r.do("EVAL 0 | return 1").kind == ':' })
	})
}

// TestStalledConnectionsLoseTheQuotaOfTheirClient: they fill only that, and the pool has room.
func TestStalledConnectionsLoseTheQuotaOfTheirClient(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		pool := c.nodes[0].Memory().Clients
		for range pool.Size() >> 21 {
			c.dial(0).write("*2\r\n$4\r\nECHO\r\n$1048576\r\n")
		}
		time.Sleep(500 * time.Millisecond)
		if used := pool.Used(); used < pool.Size()/3 || used > pool.Size()/2 {
			c.t.Errorf("%d of %d bytes are taken", used, pool.Size())
		}
		r, set := c.dial(0), "SET large "+strings.Repeat("x", 1<<20)
		c.eventually("a large argument gets its memory", func() bool { return r.do(set).kind == '+' })
	})
}

func TestIdleClientMakesRoom(t *testing.T) {
	inCluster(t, settings{nodes: 1, cfg: server.Config{MaxConns: 2}}, func(c *testCluster) {
		inMulti := c.dial(0)
		inMulti.run("MULTI → +OK")
		idle := c.dial(0)
		idle.run("PING → +PONG")
		time.Sleep(time.Minute)
		c.dial(0).run("WATCH a → +OK")
		idle.expect("nothing", "!closed")
		c.dial(0).pipeline("MULTI → +OK", "SET a 1 → -ABORTED…", "EXEC → -ABORTED this client has 2 of the 2 client connections…")
		inMulti.run("GET a → +QUEUED", "EXEC → *[nil]")
		c.wantMetrics("ringkv_http_displaced_connections_total 1")
	})
}

// TestReplyDoesNotWaitForTheNextCommand: two slow commands together may take longer than a client waits for a reply.
func TestReplyDoesNotWaitForTheNextCommand(t *testing.T) {
	inCluster(t, settings{nodes: 2}, func(c *testCluster) {
		const delay = 100 * time.Millisecond
		r := c.dial(0)
		c.net.SetLink(c.nodes[0].ip, c.nodes[1].ip, memnet.Link{Delay: delay})
		r.send("INCR a", "DEL a") // these share no commit
		r.expect("the first", ":1")
		first := time.Now()
		if r.expect("the second", ":1"); time.Since(first) < delay {
			c.t.Errorf("the first reply came only %v before the second", time.Since(first))
		}
	})
}

// TestNewCertificateWaitsForExec: some clients would connect again, and go on without their WATCH.
func TestNewCertificateWaitsForExec(t *testing.T) {
	var outdated atomic.Bool
	inCluster(t, settings{nodes: 1, cfg: server.Config{ShouldEnd: func(string) bool { return outdated.Load() }}}, func(c *testCluster) {
		r := c.dial(0)
		r.run("WATCH a → +OK")
		outdated.Store(true)
		r.run("MULTI → +OK", "INCR a → +QUEUED", "EXEC → *[:1]")
		r.expect("nothing", "!closed")
	})
}

func TestIdleTimeout(t *testing.T) {
	inCluster(t, settings{nodes: 1, cfg: server.Config{IdleTimeout: time.Minute}}, func(c *testCluster) {
		r, inMulti := c.dial(0), c.dial(0)
		inMulti.run("MULTI → +OK")
		r.run("PING → +PONG")
		for range 2 {
			time.Sleep(59 * time.Second)
			r.run("PING → +PONG")
		}
		began := time.Now()
		c.must(r.SetReadDeadline(began.Add(2 * time.Minute)))
		r.expect("nothing", "!closed")
		if idle := time.Since(began).Round(time.Second); idle != time.Minute {
			c.t.Errorf("closed after %v", idle)
		}
		inMulti.run("INCR a → +QUEUED", "EXEC → *[:1]")
	})
}

// TestIdleConnectionsStayByDefault: Redis keeps them too, so many clients do not connect again.
func TestIdleConnectionsStayByDefault(t *testing.T) {
	tier.Long(t)
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		r.run("PING → +PONG")
		time.Sleep(server.DefaultIdleTimeout + time.Second)
		r.run("PING → +PONG")
	})
}

func TestSlowReaderIsNotIdle(t *testing.T) {
	inCluster(t, settings{nodes: 1, cfg: server.Config{IdleTimeout: 5 * time.Second}}, func(c *testCluster) {
		r := c.dial(0)
		r.run("SET k " + strings.Repeat("x", 1<<20) + " → +OK")
		r.send(slices.Repeat([]string{"GET k"}, 9)...)
		for range 9 {
			time.Sleep(time.Second)
			r.expect("GET", `"xxx…`)
		}
		time.Sleep(3 * time.Second)
		r.run("PING → +PONG")
	})
}

// The manual: after UNKNOWN, ask for the status of the transaction that it names, and repeat the write after "aborted". So "committed"
// must mean that the write has happened. Here two clients write nothing, and share a commit with two that do.
func TestUnknownNamesNoTransactionOfOthers(t *testing.T) {
	tier.Long(t)
	const buy = "EVAL 2 %s %s %d | if tonumber(redis.call('HGET', KEYS[1], 'n')) < tonumber(ARGV[1]) then return 0 end " +
		"redis.call('HINCRBY', KEYS[1], 'n', -ARGV[1]) return redis.call('SET', KEYS[2], 1)"
	named := regexp.MustCompile(`^UNKNOWN transaction ([^: ]+)`)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		shared := 0
		for cutAfter := 50 * time.Millisecond; cutAfter <= 600*time.Millisecond && !t.Failed(); cutAfter += 50 * time.Millisecond {
			key := func(name string) string { return fmt.Sprintf("{%v}%s", cutAfter, name) }
			c.delay(50 * time.Millisecond)
			first, writer, watcher, buyer := c.dial(0), c.dial(0), c.dial(0), c.dial(0)
			first.run("HSET " + key("balance") + " n 100 → :1")
			watcher.run("WATCH " + key("balance") + " → +OK")
			buyer.run(fmt.Sprintf(buy, key("balance"), key("earlier"), 1) + " → +OK") // so the watch has failed
			watcher.pipeline("MULTI → +OK", "HINCRBY "+key("balance")+" n -30 → +QUEUED", "SET "+key("paid")+" 1 → +QUEUED")

			first.send("HINCRBY " + key("balance") + " n 1")
			time.Sleep(5 * time.Millisecond)
			writer.send("HINCRBY " + key("balance") + " n 1")
			time.Sleep(5 * time.Millisecond)
			watcher.send("EXEC")
			buyer.send(fmt.Sprintf(buy, key("balance"), key("bought"), 5000))
			time.Sleep(cutAfter)
			for _, n := range c.nodes[1:] {
				c.net.SetLink(n.ip, c.nodes[0].ip, memnet.Link{Cut: true})
			}
			first.read()
			writer.read()
			replies := map[string]reply{"paid": watcher.read(), "bought": buyer.read()}
			c.net.Heal()
			time.Sleep(20 * time.Second)

			for name, r := range replies {
				if r.kind == '-' {
					shared++
				}
				id := named.FindStringSubmatch(r.text)
				if id == nil {
					continue
				}
				status := c.http("GET", "/v1/txn/"+id[1], "").Body.String()
				if exists := c.dial(1).do("EXISTS " + key(name)); strings.Contains(status, "committed") && exists.text != "1" {
					c.t.Errorf("%s: the reply was %v, its status is %s, and the key was never written", name, r, strings.TrimSpace(status))
				}
			}
		}
		if shared == 0 {
			c.t.Error("no cut has met the shared commit")
		}
	})
}

// TestMergedTransactionsShareAFailure: no transaction stays open, and none behind them runs.
func TestMergedTransactionsShareAFailure(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		r := c.dial(0)
		c.isolate()
		r.pipeline("MULTI → +OK", "SET {p}a 1 → +QUEUED", "EXEC → -UNKNOWN transaction …", "MULTI → +OK", "SET {p}b 1 → +QUEUED", "EXEC → -UNKNOWN transaction …",
			"MULTI → +OK", "SET {p}a 2 → -ABORTED an earlier command…", "EXEC → -ABORTED…", "PING → +PONG")
		c.net.Heal()
	})
}
