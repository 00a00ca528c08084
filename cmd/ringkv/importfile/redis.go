package importfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	redisAdvice = "import from the running server, with ringkv import redis://HOST:PORT"
	rdbAdvice   = "this is a dump of Redis, which only Redis reads: " + redisAdvice + ". Or have one load the file:\n" +
		"  redis-server --bind 127.0.0.1 --port 6390 --save '' --dir DIRECTORY --dbfilename FILE\n" +
		"When it is ready to accept connections, run in a second terminal:\n" +
		"  ringkv import redis://127.0.0.1:6390"
)

// The beginnings of the files of Redis and Valkey. The last alternative is the manifest of append-only files.
const (
	rdbPattern = `^(REDIS\d{4}|VALKEY\d{3})([^ -~\t\r\n]|$)`
	aofPattern = `^((#TS:\d+\r\n)?\*\d+\r\n\$\d+\r\n|file \S+ seq \d+ type [bhi])`
)

// isNever reports whether a TTL is the -1 of Redis. Tools for tables write whole numbers with a point.
func isNever(ttl string) bool { return strings.TrimSuffix(strings.TrimSpace(ttl), ".0") == "-1" }

// checkRedisObject refuses an object from a dump tool of Redis that would lose its type, its database or its deadline.
func checkRedisObject(members []member, w wanted) error {
	text := func(name string) string {
		for _, m := range members {
			if w.meaning(m.name) == name && string(m.value) != "null" {
				return strings.TrimSuffix(strings.ToLower(strings.Trim(string(m.value), `"`)), ".0")
			}
		}
		return ""
	}
	db, err := strconv.Atoi(text("db"))
	hasDB, hasTTL := err == nil, text("ttl") != "" || text("ttl_ms") != ""
	var deadline string // the member that has one
	for _, name := range []string{"expiration", "expireat", "expiry", "pttl"} {
		if at := text(name); at != "" && at != "0" && at != "-1" {
			deadline = name
		}
	}
	switch kind := text("type"); {
	case slices.Contains([]string{"zset", "sortedset", "rejson-rl"}, kind),
		slices.Contains([]string{"hash", "set", "list", "stream"}, kind) && (hasDB || hasTTL || deadline != ""): // other programs use these words too
		return fmt.Errorf(`the Redis type %q would become a string: %s, or remove "type"`, kind, redisAdvice)
	case kind == "string" && db != 0:
		return fmt.Errorf(`the key would move from Redis database %d to 0: %s, or remove "db"`, db, redisAdvice)
	case kind == "string" && deadline != "" && !hasTTL:
		return fmt.Errorf(`the key would lose its %q: %s, or give it a "ttl"`, deadline, redisAdvice)
	}
	return nil
}
