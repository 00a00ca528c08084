//go:build unix

package redis_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// moveClientsAway sets the round trip between the clients and each node.
func (c *testCluster) moveClientsAway(roundTrip time.Duration) {
	for _, n := range c.nodes {
		c.net.SetDistance(netip.MustParseAddr("10.0.1.1"), n.ip, roundTrip)
	}
}

// numbered returns n repetitions of commands that are separated by semicolons. # stands for the number of the repetition, below keys.
func numbered(n, keys int, commands string) (all []string) {
	for i := range n {
		all = append(all, strings.Split(strings.ReplaceAll(commands, "#", fmt.Sprint(i%keys)), ";")...)
	}
	return all
}

func (c *testCluster) wantNoErrors(name string, replies []reply) {
	c.t.Helper()
	if i := slices.IndexFunc(replies, func(r reply) bool { return r.kind == '-' || r.kind == '!' }); i >= 0 {
		c.t.Errorf("%s: reply %d of %d is %v", name, i, len(replies), replies[i])
	}
}

// Each commit meets the locks of the one before it, which are no rival's.
func TestPipelineWithoutRivalsHasNoLimit(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(10 * time.Millisecond)
		for commands, n := range map[string]int{
			"INCR a#": 200_000, "HINCRBY b# n 1": 40_000, "MULTI;INCR c#;HINCRBY d# n 1;EXEC": 10_000,
			"MSET e 1 f 1 g 1 h 1;PING;MGET e f g h;PING;GET f;PING": 60,
		} {
			began := time.Now()
			c.wantNoErrors(commands, c.dial(0).doAll(numbered(n, 100, commands)))
			if took := time.Since(began); took < 3*time.Second {
				c.t.Errorf("%s took %v, which fits into the budget anyway", commands, took)
			}
		}
		jobsAndBlindWrites := append(numbered(512, 512, "HINCRBY i# n 1"), numbered(512, 512, "EXPIRE i# 600")...)
		c.wantNoErrors("jobs and blind writes in turn", c.dial(0).doAll(slices.Repeat(jobsAndBlindWrites, 40)))
		c.dial(1).run(`GET a7 → "2000"`, `HGET b7 n → "400"`, `HGET d7 n → "100"`)
	})
}

// The key is hot for seconds afterwards, and each commit has it.
func TestLongPipelineOutlastsABriefRival(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(10 * time.Millisecond)
		var rival sync.WaitGroup
		defer rival.Wait()
		r := c.dial(1)
		rival.Go(func() {
			time.Sleep(time.Second)
			r.run("HSET h7 a 1 → :1", "HSET h7 b 1 → :1")
		})
		c.wantNoErrors("the import", c.dial(0).doAll(numbered(40_000, 100, "HINCRBY h# n 1")))
	})
}

// rivals has clients of all nodes repeat commands until end is called.
func (c *testCluster) rivals(n int, commands ...string) (end func()) {
	var stops []func()
	for i := range n {
		r := c.dial(i % len(c.nodes))
		stops = append(stops, every(0, func() { r.doAll(commands) }))
	}
	time.Sleep(500 * time.Millisecond)
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// Each pipeline takes under 2 s alone, and loses time to its rivals in another way.
func TestPipelineHasOneBudget(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	const script = "EVAL 2 a b | redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
	for _, tc := range []struct {
		name, commands string
		n, parts       int
	}{
		{"blind writes", "INCR a;PING", 40, 1},
		{"blind transactions", "MULTI;INCR a;INCR b;EXEC;PING", 30, 1},
		{"jobs", "INCRBYFLOAT a 1;PING", 20, 1},
		{"scripts", script + ";PING", 15, 1},
		{"WATCH", "WATCH a;MULTI;INCR b;EXEC", 12, 1},
		{"reads between writes", "GET a;INCR own#", 500, 1},
		{"several reads of the socket", "INCRBYFLOAT a 1;PING", 20, 10},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inCluster(t, settings{nodes: 3}, func(c *testCluster) {
				c.delay(10 * time.Millisecond)
				r, commands := c.dial(0), numbered(tc.n, tc.n, tc.commands)
				began := time.Now()
				c.wantNoErrors("alone", r.doAll(commands))
				alone := time.Since(began)

				end := c.rivals(9, script, "MULTI", "INCR a", "INCR b", "EXEC")
				began = time.Now()
				for part := range slices.Chunk(commands, len(commands)/tc.parts) {
					r.send(part...)
					time.Sleep(20 * time.Millisecond)
				}
				failed := 0
				for _, command := range commands {
					switch got := r.read(); {
					case strings.HasPrefix(got.text, "ABORTED"):
						failed++
					case got.kind == '-', failed > 0 && command != "PING" && command != "MULTI":
						c.t.Errorf("%s: %v after %d errors", command, got, failed)
					}
				}
				took := time.Since(began)
				c.t.Logf("%v alone, %v beside rivals, %d of %d commands failed", alone, took, failed, len(commands))
				if alone >= 2*time.Second || took > alone+2500*time.Millisecond {
					c.t.Errorf("the pipeline took %v alone, and %v beside rivals", alone, took)
				}
				end()
				c.wantNoErrors("the next pipeline", r.doAll(commands[:len(commands)/tc.n]))
			})
		})
	}
}

// Together these commands lose far more than one budget.
func TestLostTimeIsNotInherited(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	const command = "HINCRBY hot n 1"
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(10 * time.Millisecond)
		defer c.rivals(3, command)()
		var clients sync.WaitGroup
		defer clients.Wait()
		end := time.Now().Add(6 * time.Second)
		sequential := c.dial(0)
		clients.Go(func() {
			for time.Now().Before(end) {
				c.wantNoErrors("pipelines in sequence", sequential.doAll(slices.Repeat([]string{command}, 200)))
			}
		})
		for node, callers := range []int{5, 1200} { // they share a connection, which never pauses
			shared := c.dial(1 + node)
			clients.Go(func() {
				var replies []reply
				shared.send(slices.Repeat([]string{command}, callers)...)
				for time.Now().Before(end) {
					replies = append(replies, shared.read())
					time.Sleep(time.Millisecond / time.Duration(callers))
					shared.send(command)
				}
				for range callers {
					replies = append(replies, shared.read())
				}
				c.wantNoErrors(fmt.Sprint(callers, " callers"), replies)
			})
		}
	})
}

// The keys stay hot and contended for seconds after their last rival.
func TestPipelineOutlastsTheMemoryOfRivals(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	for _, tc := range []struct {
		commands string
		n, keys  int
		delay    time.Duration
	}{
		{"HINCRBY h# n 1", 20_000, 1, 20 * time.Millisecond},
		{"HINCRBY h# n 1", 20_000, 4, 20 * time.Millisecond},
		{"MULTI;INCR a#;INCR b#;INCR c#;INCR d#;EXEC;PING", 300, 1, 2 * time.Millisecond},
		{"MULTI;INCR a#;INCR b#;INCR c#;INCR d#;EXEC;PING", 100, 1, 10 * time.Millisecond},
	} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			inCluster(t, settings{nodes: 3}, func(c *testCluster) {
				c.delay(tc.delay)
				var rivals sync.WaitGroup
				for range 3 {
					r := c.dial(0)
					rivals.Go(func() { r.doAll(numbered(tc.keys, tc.keys, tc.commands)) })
				}
				rivals.Wait()
				c.wantNoErrors("the pipeline", c.dial(0).doAll(numbered(tc.n, tc.keys, tc.commands)))
			})
		})
	}
}

// After each conflict, the coordinator locks one partition after the other for seconds. These commits wait for nobody.
func TestPipelineCountsOrderedCommitsAsLostTime(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	write := "MSET " + strings.Join(numbered(16, 16, "k# 1"), " ")
	inCluster(t, settings{nodes: 3, partitions: 16}, func(c *testCluster) {
		c.delay(15 * time.Millisecond)
		time.Sleep(5 * time.Second)
		r, rival, commands := c.dial(0), c.dial(1), numbered(30, 1, write+";PING")
		began := time.Now()
		c.wantNoErrors("alone", r.doAll(commands))
		alone := time.Since(began)
		for pause := 1500 * time.Millisecond; pause < 3*time.Second; pause += 100 * time.Millisecond {
			time.Sleep(3 * time.Second)
			stop := every(pause, func() { rival.doAll([]string{write}) })
			began = time.Now()
			r.doAll(commands)
			if took := time.Since(began); alone >= 2*time.Second || took > alone+2500*time.Millisecond {
				c.t.Errorf("the pipeline took %v alone, and %v beside a write every %v", alone, took, pause)
			}
			stop()
		}
	})
}
