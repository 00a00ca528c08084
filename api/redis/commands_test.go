//go:build unix

package redis_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
)

func manyKeys(n int) string {
	var keys []string
	for i := range n {
		keys = append(keys, fmt.Sprint("k", i))
	}
	return strings.Join(keys, " ")
}

func TestOneKeySpace(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		r.run("HSET user name Ann age 7 → :2", "SADD tags b a → :2", "SET s text PX 5000 → +OK")
		for key, want := range map[string]string{
			"user": "application/vnd.ringkv.hash 3:age,1:7,4:name,3:Ann,", "tags": "application/vnd.ringkv.set 1:a,1:b,", "s": "application/octet-stream text",
		} {
			if w := c.http("GET", "/v1/kv/"+key, ""); w.Header().Get("Content-Type")+" "+w.Body.String() != want {
				c.t.Errorf("%s over HTTP: %v %s, want %s", key, w.Header(), w.Body, want)
			}
		}
		c.http("PUT", "/v1/kv/n?ttl=1h", "41", "Content-Type", "text/plain")
		r.run("INCR n → :42", "TTL n → :3600", "TYPE n → +string")
		for _, malformed := range []string{"", "1:a,", "1:b,0:,1:a,0:,", "1:a,0:,1:a,0:,", "01:a,0:,", "9:a,0:,", "1:a,0:,x", "99999999999999999999:"} {
			c.http("PUT", "/v1/kv/bad", malformed, "Content-Type", "application/vnd.ringkv.hash")
			r.run("HLEN bad → -WRONGTYPE…", "HSET bad a b → -WRONGTYPE…")
		}

		before := c.version("tags")
		r.run("SADD tags a → :0", "SREM tags c → :0", "PERSIST tags → :0", "EXPIRE tags 5 XX → :0", "SETNX tags x → :0", "INCR tags → -WRONGTYPE…")
		if after := c.version("tags"); after != before {
			c.t.Errorf("commands without effect have changed the version from %s to %s", before, after)
		}
		time.Sleep(4900 * time.Millisecond)
		r.run(`GET s → "text"`)
		time.Sleep(1100 * time.Millisecond)
		r.run("GET s → nil")
		c.wantMetrics(`ringkv_redis_commands_total{command="get",result="ok"} 2`, `ringkv_redis_commands_total{command="incr",result="error"} 1`,
			"ringkv_redis_connections 1")
	})
}

// TestRefusalsWriteNothing: an error of Redis keeps the other writes of a transaction or a script. A refusal of the port keeps none.
func TestRefusalsWriteNothing(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, half := c.dial(0), strings.Repeat("x", 600<<10)
		r.run("HSET big a "+half+" → :1", "SET text "+half+" → +OK")
		for _, refused := range []string{
			"LPUSH l x", "SCAN 0", "KEYS *", "FLUSHDB", "DBSIZE", "SELECT 16", "GET " + strings.Repeat("k", 1025), "GET ", "SET a b EX 315360001",
			"HSET big b " + half, "MGET" + strings.Repeat(" text", 14), "DEL " + manyKeys(513), "DEL " + manyKeys(512),
		} {
			r.run("MULTI → +OK", "SET mark 1 → +QUEUED", refused+" → …", "EXEC → -EXECABORT…", "EXISTS mark → :0")
			if !strings.HasPrefix(refused, "MGET") { // the script drops its reply
				r.run("EVAL 0 "+refused+" | redis.call('SET', 'mark', 1) pcall(redis.pcall, unpack(ARGV)) → -ERR…", "EXISTS mark → :0")
			}
		}
		r.run(
			"EVAL 0 | redis.call('SET', 'mark', 1) while true do end → -ERR the script was refused…", "EXISTS mark → :0",
			"EVAL 0 | redis.call('SET', 'mark', 1) redis.call('GET', 'big') → -WRONGTYPE…", "DEL mark → :1",
			"SET a "+half+half+" → -ERR an argument is larger than 1048576 bytes",
			"MSET"+strings.Repeat(" a "+half, 14)+" → -ERR the command is larger than 8388608 bytes",
			"DEL "+manyKeys(512)+" → :0",
			"FLUSHDB → -ERR FLUSHDB is refused…",
			"SELECT 16 → -ERR DB index is out of range…", "SET a 1 → -ERR the last SELECT has failed…", "PING → +PONG", "SELECT 0 → +OK", "GET a → nil",
			"CLIENT LIST → -ERR unknown command 'CLIENT LIST',…", "GETX k → -ERR unknown command 'GETX',…",
			"script flush sync → -ERR unknown command 'script flush', with args beginning with: 'sync'…",
			"CLIENT SETINFO lib-name x → -ERR unknown command…", "COMMAND DOCS → -ERR unknown command…", "AUTH any thing → +OK",
		)
		info := r.do("INFO").text
		for _, line := range []string{"redis_version:7.0.0", "redis_mode:standalone", "role:master", "loading:0"} {
			if !strings.Contains(info, "\n"+line+"\r\n") {
				c.t.Errorf("INFO lacks %s:\n%s", line, info)
			}
		}
	})
}

func TestPipelines(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		r.pipeline("SET {p}a 1 → +OK", "INCR {p}b → :1", "DEL {p}c → :0", "INCR {p}b → :2", "SETNX {p}d x → :1", "SET {p}e 1 → +OK")
		if a, b, d := c.version("{p}a"), c.version("{p}b"), c.version("{p}d"); a != b || b != d {
			c.t.Errorf("versions %s, %s and %s: want one transaction", a, b, d)
		}
		r.pipeline("INCR n → :1", "INCR {p}d → -ERR value is not an integer…", "EXPIRE absent 5 → :0", "INCR n → :2", `GET n → "2"`, "HLEN n → -WRONGTYPE…")
		r.pipeline("QUIT → +OK", "INCR n → !closed")

		r = c.dial(0)
		r.write("PING\r\n\r\nPOST / HTTP/1.1\r\n\r\n" + encode("INCR", "n"))
		r.expect("PING", "+PONG")
		r.expect("POST", "-ERR Protocol error…")
		r.expect("INCR", "!closed")
		c.dial(0).run(`GET n → "2"`)
	})
}

func TestWatchOfAbsentKey(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, other := c.dial(0), c.dial(0)
		r.run("WATCH k → +OK")
		other.run("SET k 1 → +OK", "DEL k → :1")
		r.run("WATCH k → +OK", "MULTI → +OK", "SET done 1 → +QUEUED", "EXEC → nil", "WATCH k → +OK")
		other.run("SET {k}2 1 → +OK")
		r.run("MULTI → +OK", "INCR done → +QUEUED", "EXEC → *[:1]")
		r.run("WATCH "+manyKeys(513)+" → -ERR…", "MULTI → +OK", "INCR done → +QUEUED", "EXEC → -EXECABORT…", "INCR done → :2")
	})
}

// TestAnyNode sends each command to another node, as a load balancer may.
func TestAnyNode(t *testing.T) {
	inCluster(t, settings{nodes: 3, flush: true}, func(c *testCluster) {
		r := []*client{c.dial(0), c.dial(1), c.dial(2)}
		r[0].send("SCRIPT LOAD return(7)")
		digest, missing := r[0].read().text, strings.Repeat("0", 40)
		r[1].run("SCRIPT EXISTS " + missing + " " + digest + " → *[:0 :1]")
		r[2].run("EVALSHA "+strings.ToUpper(digest)+" 0 → :7", "EVALSHA "+missing+" 0 → -NOSCRIPT…")

		r[0].run("MSET " + strings.ReplaceAll(manyKeys(40), " ", " v ") + " v other v → +OK")
		var found []string
		cursor, last := "0", ""
		for i := 0; i == 0 || cursor != "0"; i++ {
			page := r[i%3].do("SCAN " + cursor + " MATCH k* COUNT 7")
			if len(page.elems) != 2 || len(page.elems[0].text) > 15 {
				c.t.Fatalf("SCAN %s: %v", cursor, page)
			}
			for _, key := range page.elems[1].elems {
				found = append(found, key.text)
			}
			cursor, last = page.elems[0].text, cursor
		}
		if want := slices.Sorted(strings.FieldsSeq(manyKeys(40))); !slices.Equal(found, want) {
			c.t.Errorf("SCAN has found %v", found)
		}
		r[1].run("SCAN "+last+" → *[…", "SCAN 12345 → -ERR invalid cursor…", "FLUSHDB → +OK", "KEYS * → *[]")
	})
}

func TestCursorsExpire(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		r.run("MSET a 1 b 2 c 3 → +OK")
		cursor := r.do("SCAN 0 COUNT 1").elems[0].text
		time.Sleep(9 * time.Minute)
		r.run("SCAN " + cursor + ` → *["0" *["b" "c"]]`)
		time.Sleep(11 * time.Minute)
		r.run("SCAN " + cursor + " → -ERR invalid cursor…")
	})
}

// TestHotKeys moves money between two keys through all nodes, by blind writes and then by scripts. Readers of both must always find the
// total, and the TTL and the types. While the keys keep changing, that takes them locks.
func TestHotKeys(t *testing.T) {
	tier.Long(t)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.dial(0).run("SET a 0 EX 1000 → +OK", "SET b 0 → +OK", "HSET h f v → :1")
		const rounds = 8
		for _, transfer := range [][]string{
			{"MULTI → +OK", "DECR a → +QUEUED", "INCR b → +QUEUED", "EXEC → *[:…"},
			{"EVAL 1 a | redis.call('DECR', 'a') return redis.call('SET', 'b', redis.call('GET', 'b') + 1) → +OK"},
		} {
			var running sync.WaitGroup
			for i := range 6 {
				r := c.dial(i % 3)
				running.Go(func() {
					for range rounds {
						r.pipeline(transfer...)
					}
				})
			}
			for r := range slices.Values(slices.Repeat([]*client{c.dial(1)}, rounds)) {
				r.pipeline("MULTI → +OK", "MGET a b h → +QUEUED", "TTL a → +QUEUED")
				got := r.do("EXEC")
				if len(got.elems) != 2 || !balanced(got.elems[0].elems) || !slices.Contains([]string{"1000", "999", "998", "997"}, got.elems[1].text) {
					c.t.Errorf("a reader has found %v", got)
				}
			}
			running.Wait()
		}
		c.dial(2).run(fmt.Sprintf(`MGET a b → *["-%d" "%[1]d"]`, 2*6*rounds))
	})
}

func balanced(values []reply) bool {
	return strings.TrimPrefix(values[0].text, "-") == values[1].text && values[2].String() == "nil"
}
