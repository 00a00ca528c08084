//go:build unix

package redis_test

import (
	"fmt"
	"strings"
	"testing"
)

// The replies are those of Redis 7.0.15.
func TestWhatLibrariesSend(t *testing.T) {
	var many strings.Builder
	for i := range 1000 {
		fmt.Fprint(&many, " k", i)
	}
	for name, lines := range map[string][]string{
		"a second database":   {"SET n 7 → +OK", "SELECT 1 → +OK", "INCR n → :1", `KEYS * → *["n"]`, "SELECT 0 → +OK", `GET n → "7"`},
		"a new ID at a login": {"HSET old user 7 → :1", "EXPIRE old 600 → :1", "RENAME old new → +OK", "TTL new → :600", "RENAME old new → -ERR no such key"},
		"a lock on two keys":  {"MSETNX a token b token → :1", "MSETNX b x c x → :0", "EXISTS c → :0", `GETRANGE a 0 2 → "tok"`},
		"a page of SCAN":      {"SET k1 x → +OK", "DEL" + many.String() + " → :1"},
		"a first line":        {"EVAL 0 | #!lua\nreturn 1 → :1"},
		"a line for the log":  {"EVAL 0 | redis.log(redis.LOG_DEBUG, 'x') return 1 → :1"},
		"a script without writes": {
			"EVAL 0 | #!lua flags=allow-stale,no-writes\nredis.call('SET', 'a', 1) → -ERR Write commands are not allowed from read-only scripts. script:…",
			"EVAL 0 | #!lua flags=no-writes\nreturn redis.call('EXISTS', 'a') → :0",
		},
		"holders with deadlines": {
			"ZADD l 1000 a 1798386755998 b → :2", "ZREMRANGEBYSCORE l -inf 1000 → :1", "ZCOUNT l -inf +inf → :1",
			`ZREVRANGE l 0 0 WITHSCORES → *["b" "1798386755998"]`, "ZSCORE l a → nil", "ZREM l b → :1", "EXISTS l → :0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, settings{nodes: 1}, func(c *testCluster) { c.dial(0).run(lines...) })
		})
	}
}
