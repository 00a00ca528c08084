//go:build unix

package redis_test

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/testlog"
)

func TestStoredKeysOfDatabases(t *testing.T) {
	inCluster(t, settings{nodes: 3, flush: true}, func(c *testCluster) {
		r, longest := c.dial(0), strings.Repeat("k", 1024-len("ringkv-redis-db/1/"))
		r.pipeline("SET k 0 → +OK", "SELECT 10 → +OK", "SET k 10 → +OK", "SELECT 1 → +OK", "SET k 1 → +OK", "ZADD z 2 b 1.5 c -inf a → :3")
		w := c.http("GET", "/v1/kv/ringkv-redis-db/1/z", "")
		if got := w.Header().Get("Content-Type") + " " + w.Body.String(); got != "application/vnd.ringkv.zset 1:a,4:-inf,1:b,1:2,1:c,3:1.5," {
			c.t.Errorf("the sorted set is stored as %s", got)
		}
		c.http("PUT", "/v1/kv/ringkv-redis-db/1/bad", "1:a,3:nan,", "Content-Type", "application/vnd.ringkv.zset")
		r.run(
			"ZCARD bad → -WRONGTYPE…", "DEL bad → :1", `EVAL 1 k | return KEYS[1] .. redis.call('GET', KEYS[1]) → "k1"`,
			`SCAN 0 TYPE zset → *["0" *["z"]]`, `SCAN 0 TYPE STRING → *["0" *["k"]]`, `SCAN 0 TYPE list → *["0" *[]]`,
			"SET "+longest+" 1 → +OK", "SET "+longest+"k 1 → -ERR…", "KEYS "+longest+"k → *[]", "DBSIZE → :3",
			"SELECT 0 → +OK", `GET ringkv-redis-db/1/k → "1"`, "MSET ringkv-redis-db/0/k 0 ringkv-redis-db/10 0 ringkv-redis-db/16/k 0 → +OK",
			`KEYS * → *["k" "ringkv-redis-db/0/k" "ringkv-redis-db/10" "ringkv-redis-db/16/k"]`, "FLUSHDB → +OK", "DBSIZE → :0",
			"SELECT 1 → +OK", "DBSIZE → :3", "FLUSHDB → +OK", "DBSIZE → :0", "SELECT 10 → +OK", `GET k → "10"`,
		)
	})
}

// Beyond a page of keys, the leaders count.
func TestSizeOfLargeDatabases(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		admin, r := c.dialTLS(clientTLS), c.dialTLS(clientTLS)
		admin.run("AUTH " + operator + " → +OK")
		half := "MSET " + strings.ReplaceAll(manyKeys(500), " ", " 1 ") + " 1 → +OK"
		for _, database := range []string{"10", "1", "0"} {
			admin.run("SELECT "+database+" → +OK", half, strings.ReplaceAll(half, "k", "kk"), "SET z"+database+" 1 → +OK", "DBSIZE → :1001")
		}
		admin.run("MSET ringkv-redis-db/10 0 ringkv-redis-db/16/k 0 a 0 → +OK", "DBSIZE → :1004", "SELECT 1 → +OK", "DBSIZE → :1001")
		token := c.newToken(`{"name":"app","read":["k","ringkv-redis-db/1/k","ringkv-redis-db/10"]}`).Token
		r.run("AUTH "+token+" → +OK", "DBSIZE → :1001", "SELECT 1 → +OK", "DBSIZE → :1000", "SELECT 2 → +OK", "DBSIZE → :0")
	})
}

func TestScanSkipsOtherDatabasesAtOnce(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r := c.dial(0)
		r.run("SELECT 1 → +OK", "MSET "+manyKeys(1000)+" → +OK", "SELECT 0 → +OK", "MSET a 1 ringkv-redis-db/10 1 z 1 → +OK")
		first := r.do("SCAN 0")
		if got := first.elems[1].String(); got != `*["a"]` {
			c.t.Errorf("the first page is %s", got)
		}
		r.run("SCAN " + first.elems[0].text + ` → *["0" *["ringkv-redis-db/10" "z"]]`)
	})
}

func TestRightsInDatabases(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		admin, r := c.dialTLS(clientTLS), c.dialTLS(clientTLS)
		admin.run("AUTH "+operator+" → +OK", "SELECT 1 → +OK", "MSET a/k 1 b/k 1 → +OK")
		token := c.newToken(`{"name":"app","read":["a/","ringkv-redis-db/1/b/"],"write":["a/","ringkv-redis-db/1/b/"]}`).Token
		r.run("AUTH "+token+" → +OK", "EVAL 0 | redis.call('SELECT', 1) return redis.call('GET', 'a/k') → -NOPERM…", "SELECT 1 → +OK")
		checkRight(r, "INCR a/k", false)
		checkRight(r, "INCR b/k", true)
		if got := r.do("WATCH a/k").text; !strings.Contains(got, "ringkv-redis-db/1/a/k") {
			c.t.Errorf("the refusal does not name the stored key: %s", got)
		}
		r.run("DEL"+strings.Repeat(" b/k", 600)+" a/k → -NOPERM…", `KEYS * → *["b/k"]`, "DBSIZE → :1", "FLUSHDB → +OK")
		admin.run(`KEYS * → *["a/k"]`)
	})
}

func TestUnsupportedCommandsAreLoggedOnce(t *testing.T) {
	var log testlog.Log
	s, clientTLS := secured(t)
	s.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
	inCluster(t, s, func(c *testCluster) {
		r, token := c.dialTLS(clientTLS), c.newToken(`{"name":"app","read":["a"]}`).Token
		r.run("STRANGE → -ERR…", "AUTH "+operator+" → +OK", token+" → -ERR…", "LPUSH private x → -ERR…", "lpush l x → -ERR…",
			"CLIENT TRACKING on → -ERR…", "MULTI → +OK", "EVAL 0 | redis.pcall('publish', 'c', 1) → +QUEUED", "EXEC → -EXECABORT…", "SELECT 16 → -ERR…")
		for i := range 300 {
			r.run(fmt.Sprintf("X%d → -ERR…", i))
		}
		for text, want := range map[string]int{
			"=LPUSH": 1, `="CLIENT TRACKING"`: 1, "=PUBLISH": 1, "=SELECT": 1, "STRANGE": 0, "PRIVATE": 0, strings.ToUpper(token): 0, "UNSUPPORTED": 256,
		} {
			if got := strings.Count(strings.ToUpper(log.String()), text); got != want {
				c.t.Errorf("the log has %s %d times, want %d", text, got, want)
			}
		}
	})
}

// An application may start together with the cluster, and sends SELECT only once.
func TestSelectBeforeTheClusterHasFormed(t *testing.T) {
	var s settings
	inCluster(t, s, func(c *testCluster) {
		join := []string{"10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"}
		start := func(i int) { c.nodes = append(c.nodes, c.start(s, netip.MustParseAddrPort(join[i]).Addr(), join)) }
		start(0)
		r := c.dial(0)
		r.run("ZADD z 1 a → -ABORTED…", "SELECT 1 → +OK", "SET early 1 → -ABORTED…")
		start(1)
		start(2)
		c.eventually("the node is ready", func() bool { return c.nodes[0].Ready(c.t.Context()) == nil && c.nodes[0].Incarnation().Current() != 0 })
		r.do("SET a 1")
		r.run(`KEYS * → *["a"]`, "SELECT 0 → +OK", "KEYS * → *[]")
	})
}

func TestSelectInTransactionWithUnknownOutcome(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		r := c.dial(0)
		c.isolate()
		r.run("MULTI → +OK", "SELECT 1 → +QUEUED", "SET a 1 → +QUEUED", "EXEC → -UNKNOWN…", "SET b 1 → -ERR the last SELECT has failed…")
	})
}
