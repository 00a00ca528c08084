//go:build unix

package redis_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
)

// wholeTransfer debits a by a command and credits b by a script. Both or neither must happen.
func wholeTransfer(c *testCluster, r *client, credit string) {
	r.send("MULTI", "DECRBY a 30", credit, "EXEC")
	_, _, _ = r.read(), r.read(), r.read()
	exec := r.read()
	if got := r.do("MGET a b").String(); got != `*["70" "30"]` && got != `*["100" "0"]` {
		c.t.Errorf("EXEC has answered %.200v, and the balances are %s", exec, got)
	}
}

// In Redis 7.0, a script that a connection has loaded or found stays for that connection. Pipelines of clients rely on that.
func TestHalfTransaction(t *testing.T) {
	const load = "SCRIPT LOAD return(redis.call('INCRBY',KEYS[1],30))"
	t.Run("the other node stops", func(t *testing.T) {
		inCluster(t, settings{nodes: 3}, func(c *testCluster) {
			digest, r := c.dial(0).do(load).text, c.dial(1)
			r.run("MSET a 100 b 0 → +OK", "SCRIPT EXISTS "+digest+" → *[:1]")
			c.nodes[0].stop()
			time.Sleep(time.Second)
			wholeTransfer(c, r, "EVALSHA "+digest+" 1 b")
		})
	})
	t.Run("EVAL displaces the script", func(t *testing.T) {
		inCluster(t, settings{nodes: 1}, func(c *testCluster) {
			r, other := c.dial(0), c.dial(0)
			digest := r.do(load).text
			r.run("MSET a 100 b 0 → +OK")
			for i := range 1000 {
				other.do(fmt.Sprint("EVAL 0 | return ", i))
			}
			wholeTransfer(c, r, "EVALSHA "+digest+" 1 b")
		})
	})
	t.Run("a script that only Redis compiles", func(t *testing.T) {
		inCluster(t, settings{nodes: 1}, func(c *testCluster) {
			r := c.dial(0)
			r.run("MSET a 100 b 0 → +OK")
			wholeTransfer(c, r, "EVAL 1 b | #!lua\nreturn redis.call('INCRBY', KEYS[1], 30)")
		})
	})
}

// TestScriptsThatCannotRunDiscardExec has a script for each limit of scripts. Each can run in Redis.
func TestScriptsThatCannotRunDiscardExec(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, missing := c.dial(0), "EVALSHA "+strings.Repeat("0", 40)+" 0"
		commands := []string{missing, "SCRIPT LOAD return({goto=1})", "EVAL 513 " + manyKeys(513) + " | return 1"}
		for _, source := range []string{
			strings.Repeat(" ", 64<<10),
			"return 1" + strings.Repeat("+1", 1000),
			"local goto = 1",
			"for i = 1, 2e6 do end",
			"string.rep('x', 17 * 2^20)",
			"local function f(n) return n > 0 and f(n - 1) end f(15000)",
			"local function f(n, ...) return n > 0 and f(n - 1, ...) end f(50, unpack({}, 1, 7000))",
			"local t = {} for i = 1, 101 do t = {t} end return t",
			"return {map = {}}",
			"return string.rep('x', 8 * 2^20 + 1)",
			"redis.call('ECHO', string.rep('x', 9 * 2^20))",
			"redis.call('SET', 'b', string.rep('x', 2^20 + 1))",
			"for i = 1, 9 do redis.call('SADD', i, string.rep('x', 1e6)) end",
			"for i = 1, 513 do redis.call('SET', i, 1) end",
			"cjson.encode(1)", "string.match('a', 'a')", "string.find('a', '.')", "redis.setresp(3)", "redis.call('INFO')",
		} {
			commands = append(commands, "EVAL 0 | return select(2, pcall(function() "+source+" end))")
		}
		for _, command := range commands {
			r.run("MULTI → +OK", "DECRBY a 30 → +QUEUED", command+" → +QUEUED")
			r.send("EXEC")
			r.expect(command, "-EXECABORT…")
			r.run("DEL a → :0")
		}
		r.pipeline("INCR a → :1", missing+" → -NOSCRIPT No matching script. Please use EVAL.", "EVAL 0 | + → -ERR Error compiling…", "INCR a → :2")
	})
}

func TestScriptExistsKeepsTheScripts(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		loader, r := c.dial(0), c.dial(1)
		var digests []string
		for i := range 200 {
			digests = append(digests, loader.do(fmt.Sprintf("SCRIPT LOAD return(%d)", i)).text)
		}
		c.net.SetLink(c.nodes[0].ip, c.nodes[1].ip, memnet.Link{Delay: 100 * time.Millisecond})
		r.run("SCRIPT EXISTS " + strings.Join(digests, " ") + " → *[" + strings.Repeat(":1 ", 199) + ":1]")
		c.nodes[0].stop()
		for i, digest := range digests {
			r.run(fmt.Sprintf("EVALSHA %s 0 → :%d", digest, i))
		}
	})
}

// TestScriptOutOfTime: the script reads key after key in a healthy cluster, so the reply must not blame a partition.
func TestScriptOutOfTime(t *testing.T) {
	inCluster(t, settings{nodes: 2}, func(c *testCluster) {
		c.net.SetLink(c.nodes[0].ip, c.nodes[1].ip, memnet.Link{Delay: 47 * time.Millisecond})
		for i := range 6 {
			c.dial(i % 2).run(fmt.Sprintf("EVAL 0 | for i = %d, 500 do redis.call('GET', i) end → -ABORTED the command could not be completed in time", i))
		}
	})
}
