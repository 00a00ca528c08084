package command

import (
	"math"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

// timeUnit is how an argument says when a key expires.
type timeUnit struct {
	millis   int64
	absolute bool // since 1970
}

//nolint:gochecknoglobals // constants
var (
	seconds, millis         = timeUnit{1000, false}, timeUnit{1, false}
	unixSeconds, unixMillis = timeUnit{1000, true}, timeUnit{1, true}
)

// past stands for a time that is over. The key is then deleted.
const past keyspace.TTL = math.MinInt64

// ttl converts a time to a TTL by this node's clock. It returns false if the time in milliseconds overflows.
func (u timeUnit) ttl(n int64) (keyspace.TTL, bool) {
	if n > math.MaxInt64/u.millis || n < math.MinInt64/u.millis {
		return 0, false
	}
	n *= u.millis
	now := time.Now().UnixMilli()
	if u.absolute {
		n = max(n, 0) - now
	}
	if n <= 0 {
		return past, true
	}
	return keyspace.TTL(n), n <= math.MaxInt64-now
}

func errExpireTime(args Args) resp.Value {
	return resp.Errorf("ERR invalid expire time in '%s' command", nameOf(args))
}

func keylessCommands() []Spec {
	return []Spec{
		{Name: "ping", Arity: -1, Keys: NoArg, Run: ping},
		{Name: "echo", Arity: 2, Keys: NoArg, Run: func(_ *keyspace.View, args Args) resp.Value { return resp.Bulk(args[1]) }},
		{Name: "time", Arity: 1, Keys: NoArg, Run: tellTime},
	}
}

func ping(_ *keyspace.View, args Args) resp.Value {
	switch len(args) {
	case 1:
		return resp.Simple("PONG")
	case 2:
		return resp.Bulk(args[1])
	}
	return ErrArity("ping")
}

func tellTime(*keyspace.View, Args) resp.Value {
	now := time.Now()
	return resp.Array(resp.BulkString(strconv.FormatInt(now.Unix(), 10)), resp.BulkString(strconv.Itoa(now.Nanosecond()/1000)))
}
