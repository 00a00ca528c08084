//go:build unix

package redis_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// go-redis has one deadline of 3 or 5 s for all replies of a pipeline. Then it sends the whole pipeline again.
func TestPipelineIsAnsweredBeforeItsClientRepeatsIt(t *testing.T) {
	nearAndFar(t, func(c *testCluster) {
		var commands []string
		for i := range 1000 {
			commands = append(commands, fmt.Sprintf("HINCRBY account:%d balance 10", i))
		}
		r, began := c.dial(0), time.Now()
		r.send(commands...)
		for range commands {
			r.read() // a result or ABORTED: the client repeats neither
		}
		if took := time.Since(began); took > 3*time.Second {
			c.t.Errorf("the last reply came after %v", took)
		}
	})
}

// Each client counts a request in the same few counters. A pipeline asks for no atomicity, so it must not be much slower, or fail.
func TestPipelinesOnHotCounters(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	nearAndFar(t, func(c *testCluster) {
		commands := []string{"INCR hits", "INCR hits:today", "INCR status:200", "INCRBY bytes 512"}
		run := func(piped bool) (time.Duration, int64) {
			var clients sync.WaitGroup
			var failed atomic.Int64
			began := time.Now()
			for i := range 150 {
				r := c.dial(i % 3)
				clients.Go(func() {
					for range 3 {
						if piped {
							r.send(commands...)
						}
						for _, command := range commands {
							if !piped {
								r.send(command)
							}
							if r.read().kind != ':' {
								failed.Add(1)
							}
						}
					}
				})
			}
			clients.Wait()
			return time.Since(began), failed.Load()
		}
		singly, failedSingly := run(false)
		if piped, failed := run(true); failed > 0 || piped > 3*singly {
			c.t.Errorf("1,800 commands: singly %v with %d errors, in pipelines %v with %d errors", singly, failedSingly, piped, failed)
		}
	})
}

// Two acknowledged writes leave no trace, for WATCH as for the watches of HTTP.
func TestMergedWritesAreSeen(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		r.run("WATCH k → +OK")
		c.dial(0).pipeline("SET k 1 → +OK", "DEL k → :1")
		r.run("MULTI → +OK", "SET done 1 → +QUEUED", "EXEC → nil")
	})
}

// Node.js, Lettuce and StackExchange.Redis send the commands of all requests over one connection.
func TestSharedConnectionSharesCommits(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		r := c.dial(0)
		took := func(formats ...string) time.Duration {
			var commands []string
			for i := range 200 {
				commands = append(commands, fmt.Sprintf(formats[i%len(formats)], i))
			}
			began := time.Now()
			r.send(commands...)
			for _, command := range commands {
				if got := r.read(); got.kind == '-' || got.kind == '!' {
					c.t.Fatalf("%s: %v", command, got)
				}
			}
			return time.Since(began)
		}
		plain := took("SET s%d x EX 600")
		for _, formats := range [][]string{
			{"GET s%d", "EXPIRE s%d 600"},
			{"HSET h%d a 1"},
			{"SET l%d x NX PX 60000"},
			{"EVAL 1 n%d | return redis.call('INCR', KEYS[1])"},
		} {
			if got := took(formats...); got > 10*plain {
				c.t.Errorf("200 commands %q on different keys took %v, and 200 SETs %v", formats, got, plain)
			}
		}
	})
}

// A node below --min-free-bytes "takes reads and deletes".
func TestFullDiskTakesReadsAndDeletes(t *testing.T) {
	var free atomic.Int64
	free.Store(100 << 30)
	inCluster(t, settings{nodes: 3, free: &free}, func(c *testCluster) {
		c.delay(time.Millisecond)
		r := c.dial(0)
		r.run("MSET " + strings.ReplaceAll(manyKeys(480), " ", " v ") + " v lock 1 kept 1 → +OK")
		free.Store(400 << 20)
		time.Sleep(20 * time.Second)

		r.pipeline("DEL lock → :1", "SET other 1 → -…")
		var deleting sync.WaitGroup
		defer deleting.Wait()
		for i := range 12 {
			d := c.dial(i % 3)
			deleting.Go(func() {
				for j := range 40 {
					d.run(fmt.Sprintf("DEL k%d → :1", 40*i+j))
				}
			})
		}
		time.Sleep(20 * time.Millisecond)
		r.run(`MGET kept a b c d e f → *["1" nil nil nil nil nil nil]`)
	})
}

// TestLongPipelineIsAppliedInTime: go-redis would send it again after 3 s. Another node's client changes some of the same keys.
func TestLongPipelineIsAppliedInTime(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		var commands []string
		for i := range 20_000 {
			commands = append(commands, fmt.Sprintf("HINCRBY account:%d balance 10", i%2000))
		}
		r, other, began := c.dial(0), c.dial(1), time.Now()
		var running sync.WaitGroup
		defer running.Wait()
		running.Go(func() { r.send(commands...) })
		running.Go(func() {
			for i := range 100 {
				other.run(fmt.Sprintf("HSET account:%d seen 1 → :1", i*317%2000))
			}
		})
		for i, command := range commands {
			r.expect(command, fmt.Sprint(":", 10+i/2000*10))
		}
		if took := time.Since(began); took > 3*time.Second {
			c.t.Errorf("the last reply came after %v", took)
		}
	})
}

// TestMergedCommandsKeepTheirReplies: refusals and errors in a pipeline change nothing for the other commands.
func TestMergedCommandsKeepTheirReplies(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		const refused = "EVAL 1 h | redis.call('HINCRBY', KEYS[1], 'n', 100) redis.call('SET', 'trace', 1) redis.call('LPUSH', 'l', 1) → -ERR…"
		c.dial(0).pipeline(refused, "HINCRBY h n 1 → :1", refused, "GET h → -WRONGTYPE…", "HINCRBY h n 1 → :2",
			"EVALSHA "+strings.Repeat("0", 40)+" 0 → -NOSCRIPT…", "HINCRBY h n 1 → :3", "EVAL 0 | ( → -ERR…",
			"EXISTS trace → :0", `HGET h n → "3"`)
	})
}

// TestWhatSharesAnEvent counts the commits of pipelines by the versions of their partition.
func TestWhatSharesAnEvent(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		for _, tc := range []struct {
			first, second string
			shared        bool
		}{
			{"INCR {p}k", "INCR {p}k", true},
			{"SET {p}k 1", "EXPIRE {p}k 100", true},
			{"SADD {p}k a", "SADD {p}k b", true},
			{"SET {p}k 1", "SET {p}k 2", false},
			{"SET {p}k 1", "INCR {p}k", true},
			{"SET {p}k 1", "APPEND {p}k 1", true},
			{"APPEND {p}k 1", "APPEND {p}k 1", true},
			{"APPEND {p}k 1", "SET {p}k 2", false},
			{"INCR {p}k", "SET {p}k 2", false},
			{"SET {p}k 1", "DEL {p}k", false},
			{"DEL {p}old", "INCR {p}old", false},
			{"DEL {p}old", "SADD {p}old a", false},
			{"MULTI;SET {p}k 1;DEL {p}k;EXEC", "MULTI;DEL {p}old;INCR {p}old;EXEC", true},
			{"MULTI;DEL {p}old;INCR {p}old;EXEC", "INCR {p}old", true},
			{"MULTI;INCR {p}old;DEL {p}old;EXEC", "INCR {p}old", false},
			{"MULTI;SET {p}k 1;EXEC", "MULTI;INCR {p}k;SET {p}k 2;EXEC", false},
			{"INCR {p}k", "DEL {p}k", false},
			{"SADD {p}k a", "SREM {p}k a", false},
		} {
			for _, mark := range []string{"INCRBY", "SADD"} { // blind writes, and jobs
				r.do("DEL {p}k {p}before {p}after")
				r.do("SET {p}old 1")
				lines := []string{mark + " {p}before 1 → :1"}
				for command := range strings.SplitSeq(tc.first+";"+tc.second, ";") {
					lines = append(lines, command+" → …")
				}
				r.pipeline(append(lines, mark+" {p}after 1 → :1")...)
				if shared := c.version("{p}before") == c.version("{p}after"); shared != tc.shared {
					c.t.Errorf("%s and %s between %s: one commit is %v", tc.first, tc.second, mark, shared)
				}
			}
		}
	})
}

// TestReplyDoesNotWaitForHalfACommand: a client may flush its buffer in the middle of a command, and then read.
func TestReplyDoesNotWaitForHalfACommand(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, incr := c.dial(0), encode("INCR", "n")
		c.must(r.SetReadDeadline(time.Now().Add(time.Second)))
		r.write(incr + incr[:9])
		r.expect("the first", ":1")
		r.write(incr[9:])
		r.expect("the second", ":2")
	})
}

// TestPipelineThatCreatesAndCounts: go-redis would send it again after 3 s. No key is hot, and each is used for one pair of commands.
func TestPipelineThatCreatesAndCounts(t *testing.T) {
	for name, commands := range map[string]string{
		"INCR and EXPIRE": "INCR k#;EXPIRE k# 60",
		"SET NX and INCR": "SET k# 0 NX EX 60;INCR k#",
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, settings{nodes: 3}, func(c *testCluster) {
				c.delay(time.Millisecond)
				var pipeline []string
				for i := range 400 {
					pipeline = append(pipeline, strings.Split(strings.ReplaceAll(commands, "#", fmt.Sprint(i)), ";")...)
				}
				r, began := c.dial(0), time.Now()
				r.send(pipeline...)
				for range pipeline {
					r.read()
				}
				if took := time.Since(began); took > 3*time.Second {
					c.t.Errorf("the last reply came after %v", took)
				} else {
					c.t.Log(took)
				}
			})
		})
	}
}

// repeatLines sends n repetitions of some lines as one pipeline, and checks the replies. # stands for the number of the repetition.
func (c *client) repeatLines(n int, lines ...string) time.Duration {
	var commands, wants []string
	for i := range n {
		for _, line := range lines {
			command, want, _ := strings.Cut(strings.ReplaceAll(line, "#", fmt.Sprint(i)), " → ")
			commands, wants = append(commands, command), append(wants, want)
		}
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	began := time.Now()
	sending.Go(func() { c.send(commands...) })
	for i := range commands {
		c.expect(commands[i], wants[i])
	}
	return time.Since(began)
}

// TestUsualPipelinesShareCommits: with a commit for each key they would take 8 s or more, and clients would send them again.
func TestUsualPipelinesShareCommits(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	const getAndSet = "EVAL 1 %s | local n = (redis.call('GET', KEYS[1]) or 0) + 1 redis.call('SET', KEYS[1], n) return n → :1"
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		for _, lines := range [][]string{
			{"SET a# 0 NX EX 60 → +OK", "INCR a# → :1"},
			{"APPEND b# x → :1", "APPEND b# y → :2"},
			{fmt.Sprintf(getAndSet, "c#")},
			{"MULTI → +OK", "INCR d# → +QUEUED", "EXPIRE d# 60 → +QUEUED", "EXEC → *[:1 :1]"},
			{"MULTI → +OK", "DEL d# → +QUEUED", "HSET d# n # → +QUEUED", "HGET d# n → +QUEUED", `EXEC → *[:1 :1 "#"]`},
			{"MULTI → +OK", "SET e# 1 → +QUEUED", "DEL e# → +QUEUED", "EXEC → *[+OK :1]", "INCR total → :…"},
			{"MULTI → +OK", "EXPIRE f# 60 → +QUEUED", "INCR f# → +QUEUED", "EXEC → *[:0 :1]"},
			{"SET g# 5 → +OK", "INCRBY g# 2 → :7", "EXPIRE g# 60 → :1"},
			{"SET h# 1 → +OK", "APPEND h# 0 → :2", `INCRBYFLOAT h# 0.5 → "10.5"`, `GET h# → "10.5"`},
			{"HSET i# n 1 → :1", "HINCRBY i# n 1 → :2"},
		} {
			took := c.dial(0).repeatLines(2000, lines...)
			if c.t.Logf("%v: %.80q", took, lines); took > 2*time.Second {
				c.t.Errorf("%q: the last reply came after %v", lines, took)
			}
		}
		c.dial(1).run(`MGET a1999 b1999 c1999 e1999 f1999 g1999 total → *["1" "xy" "1" nil "1" "7" "2000"]`)
	})
}

// TestFirstPipelineWithLargeValues: a connection begins with a buffer that holds none of these commands.
func TestFirstPipelineWithLargeValues(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		c.dial(0).repeatLines(5, "SET {p}# "+strings.Repeat("x", 10<<10)+" → +OK")
		if first, last := c.version("{p}0"), c.version("{p}4"); first != last {
			c.t.Errorf("the versions are %s and %s, want one commit", first, last)
		}
	})
}

// TestBulkPipelinesOnHotCounters: six workers count their orders in the same totals, beside clients that send single commands.
func TestBulkPipelinesOnHotCounters(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		defer c.deposit()()
		for _, first := range []string{"INCR count:%d:# → :1", "HSET order:%d:# paid 1 → :1"} {
			var workers sync.WaitGroup
			for i := range 6 {
				r := c.dial(i % 3)
				workers.Go(func() {
					took := r.repeatLines(700, fmt.Sprintf(first, i), "INCR balance → :…", "INCR orders → :…", "INCR items → :…")
					if c.t.Logf("%v: %s", took, first); took > 3*time.Second {
						c.t.Errorf("%s: the last reply came after %v", first, took)
					}
				})
			}
			workers.Wait()
		}
		c.dial(0).run(`MGET orders items → *["8400" "8400"]`)
	})
}

// TestMergedTransactionsKeepTheirReplies: each is applied whole or not at all, whatever its neighbours do.
func TestMergedTransactionsKeepTheirReplies(t *testing.T) {
	multi := func(reply string, commands ...string) []string {
		lines := []string{"MULTI → +OK"}
		for _, command := range commands {
			lines = append(lines, command+" → +QUEUED")
		}
		return append(lines, "EXEC → "+reply)
	}
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		r.pipeline(slices.Concat(
			multi("*[:1 +OK]", "INCR n", "SET text x"),
			multi("*[:2 -ERR value is not an integer or out of range]", "INCR n", "INCR text"),
			multi("-EXECABORT…", "INCR n", "EVAL 0 | redis.call('LPUSH', 'l', 1)"),
			multi("*[]"),
			multi(`*[+PONG "2" nil]`, "PING", "GET n", "SET text y NX"),
			multi("-EXECABORT…", "INCR n", "EVAL 0 | ("),
			[]string{"MULTI → +OK", "INCR n → +QUEUED", "DISCARD → +OK", "INCR n → :3", "EXEC → -ERR EXEC without MULTI"},
			[]string{"MULTI → +OK", "MULTI → -ERR…", "INCR n → +QUEUED", "EXEC → *[:4]"},
			[]string{"MULTI → +OK", "INCR n → +QUEUED", "INCR → -ERR…", "EXEC → -EXECABORT…"},
			multi("*[+OK :1]", "SELECT 1", "INCR n"),
			multi("*[:2]", "INCR n"),
			multi("*[:3]", "INCR n"),
		)...)
		r.run("WATCH n → +OK")
		r.pipeline(slices.Concat([]string{"INCR n → :4"}, multi("nil", "INCR n"), multi("*[:5]", "INCR n"))...)
		r.run("WATCH " + manyKeys(513) + " → -ERR…")
		r.pipeline(slices.Concat(multi("-EXECABORT…", "INCR n"), multi("*[:6]", "INCR n"))...)
		r.run("SELECT 16 → -ERR…")
		r.pipeline(slices.Repeat([]string{"MULTI → +OK", "INCR n → -ERR the last SELECT…", "EXEC → -EXECABORT…"}, 2)...)
		c.dial(0).run(`GET n → "4"`)
	})
}
