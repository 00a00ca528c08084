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

// wantCutOff checks that a pipeline was served up to some command, and that all later ones on keys got ABORTED.
func (c *testCluster) wantCutOff(commands []string, replies []reply) {
	c.t.Helper()
	first := firstAborted(replies)
	if first < 0 {
		c.t.Errorf("no command got ABORTED: %s", runsOf(replies))
		return
	}
	c.wantNoErrors("before the first ABORTED", replies[:first])
	for i := first; i < len(replies); i++ {
		if commands[i] != "PING" && commands[i] != "MULTI" && !strings.HasPrefix(replies[i].text, "ABORTED") {
			c.t.Errorf("command %d got %v behind the ABORTED of command %d", i, replies[i], first)
			return
		}
	}
}

// Each SET takes a commit.
func TestSlowPipelineEndsAtItsDeadline(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(20 * time.Millisecond)
		r := c.dial(0)
		slow := numbered(100, 100, "SET last #")
		for i, first := range []string{"INCR n", "MULTI;INCR n;EXEC", "WATCH n;MULTI;INCR n;EXEC", "EVAL 1 n | return redis.call('INCR', KEYS[1])"} {
			commands := slices.Concat(strings.Split(first, ";"), slow)
			began := time.Now()
			replies := r.doAll(commands)
			if took := time.Since(began); took < 1900*time.Millisecond || took > 2500*time.Millisecond {
				c.t.Errorf("%s: the pipeline took %v", first, took)
			}
			c.wantCutOff(commands, replies)
			if runs := runsOf(replies); !strings.Contains(runs, "--redis-pipeline-deadline") {
				c.t.Errorf("%s: the error names no remedy: %s", first, runs)
			}
			r.run(fmt.Sprintf(`GET n → "%d"`, i+1))
		}
		if at := firstAborted(r.doAll(append(slow, "INCR n"))); at != len(slow) {
			c.t.Errorf("the first ABORTED of the stores and a late INCR is at %d", at)
		}
		time.Sleep(time.Minute)
		r.run("INCR n → :5")
	})
}

func TestSettingLengthensTheDeadline(t *testing.T) {
	inCluster(t, settings{nodes: 3, deadline: 10 * time.Second}, func(c *testCluster) {
		c.delay(50 * time.Millisecond)
		commands := numbered(200, 1, "INCR n;PING")
		began := time.Now()
		c.wantCutOff(commands, c.dial(0).doAll(commands))
		if took := time.Since(began); took < 9500*time.Millisecond || took > 10*time.Second {
			c.t.Errorf("the pipeline took %v", took)
		}
	})
}

func TestWhichWaitsForTheClientCount(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		incr := encode("INCR", "n")
		sendSlowly := func(before string) {
			r.write(before + incr[:9])
			time.Sleep(3 * time.Second)
			r.write(incr[9:])
		}
		sendSlowly("")
		r.expect("a command that arrives slowly", ":1")

		r.pipeline("INCR n → :2", "MULTI → +OK")
		time.Sleep(3 * time.Second)
		r.run("INCR n → +QUEUED", "EXEC → *[:3]")

		sendSlowly(incr)
		r.expect("the start of a pipeline", ":4")
		r.expect("its late rest", "-ABORTED the pipeline has reached its deadline…")
	})
}

// The pipeline is larger than the window of TCP, so the node often finds no input although the client has sent more. A window ends with
// every command of 128 bytes, and now and then with one of 96.
func TestDeadlineHoldsAcrossWindows(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(50 * time.Millisecond)
		c.moveClientsAway(20 * time.Millisecond)
		for _, keyBytes := range []int{75, 106} {
			commands := numbered(30_000, 1, "INCR "+strings.Repeat("k", keyBytes))
			r := c.dial(0)
			began := time.Now()
			c.wantCutOff(commands, r.doAll(commands))
			if took := time.Since(began); took > 3*time.Second {
				c.t.Errorf("with commands of %d bytes, the pipeline took %v", len(encode(words(commands[0])...)), took)
			}
		}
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

// Each pipeline meets its deadline alone, and is delayed by its rivals in another way.
func TestDeadlineHoldsBesideRivals(t *testing.T) {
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
				if took > 2600*time.Millisecond {
					c.t.Errorf("the pipeline took %v", took)
				}
				end()
				c.wantNoErrors("the next pipeline", r.doAll(commands[:len(commands)/tc.n]))
			})
		})
	}
}

// share has callers repeat a command on one connection for 4 s, as ioredis and Lettuce do. It returns their replies.
func (c *client) share(callers int, command string) (replies []reply) {
	turns := make(chan struct{}, callers)
	var sending sync.WaitGroup
	sending.Go(func() {
		for range turns {
			time.Sleep(time.Millisecond / time.Duration(callers))
			c.send(command)
		}
	})
	defer sending.Wait()
	defer close(turns)
	for range callers {
		turns <- struct{}{}
	}
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end); {
		replies = append(replies, c.read())
		turns <- struct{}{}
	}
	for range callers {
		replies = append(replies, c.read())
	}
	return replies
}

// These connections are busy for far longer than the deadline.
func TestBusyConnectionsInheritNoDeadline(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	const command = "HINCRBY hot n 1"
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(10 * time.Millisecond)
		defer c.rivals(3, command)()
		var clients sync.WaitGroup
		defer clients.Wait()
		sequential := c.dial(0)
		clients.Go(func() {
			for end := time.Now().Add(4 * time.Second); time.Now().Before(end); {
				c.wantNoErrors("pipelines in sequence", sequential.doAll(slices.Repeat([]string{command}, 200)))
			}
		})
		for i, tc := range []struct {
			callers int
			command string
		}{
			{5, command},
			{1200, command},
			{2500, "INCR eleven-byte"}, // 32 bytes, so these look like a window of TCP
			{10, "GETSET large " + strings.Repeat("x", 20<<10)},
		} {
			shared := c.dial(i % len(c.nodes))
			clients.Go(func() { c.wantNoErrors(fmt.Sprint(tc.callers, " callers"), shared.share(tc.callers, tc.command)) })
		}
	})
}

// The callers' commands take a commit each, so they wait for longer than the deadline.
func TestOverloadedSharedConnectionIsServedAgain(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(20 * time.Millisecond)
		replies := c.dial(0).share(200, "GETSET k 1")
		first := firstAborted(replies)
		if first < 0 || !slices.ContainsFunc(replies[first:], func(r reply) bool { return r.kind == '$' }) {
			c.t.Errorf("the replies are: %s", runsOf(replies))
		}
	})
}
