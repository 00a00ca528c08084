package keyformat

import (
	"bytes"
	"math"
	"strconv"
)

// This file defines how the types and the databases of Redis are stored as keys and values. The Redis port, imports and restores
// share it. Stored data depends on all of it, so nothing here may change.

// The content types of collections. Every other value is a string. A collection is a sequence of netstrings, in the order of its fields or
// members. In a hash a value follows each field, and in a sorted set a score follows each member: "3:age,1:7,4:name,3:Ann,".
const (
	RedisHash      = "application/vnd.ringkv.hash"
	RedisSet       = "application/vnd.ringkv.set"
	RedisSortedSet = "application/vnd.ringkv.zset"
)

// AppendNetstring appends text as a netstring.
func AppendNetstring(dst, text []byte) []byte {
	dst = append(strconv.AppendInt(dst, int64(len(text)), 10), ':')
	return append(append(dst, text...), ',')
}

// AppendScore appends a score as Redis 7.0 prints it. It must not be NaN. A negative zero becomes 0, as in the small sorted sets of Redis.
func AppendScore(dst []byte, score float64) []byte {
	switch {
	case math.IsInf(score, 1):
		return append(dst, "inf"...)
	case math.IsInf(score, -1):
		return append(dst, "-inf"...)
	case score == 0:
		return append(dst, '0')
	}
	return strconv.AppendFloat(dst, score, 'g', 17, 64)
}

// RedisDatabase is the number of a database, below RedisDatabases.
type RedisDatabase int

// RedisDatabases is the number of databases.
const RedisDatabases = 16

const databaseRoot = "ringkv-redis-db/"

// Prefix returns what the stored keys of d begin with. It is empty for database 0.
func (d RedisDatabase) Prefix() string {
	if d == 0 {
		return ""
	}
	return databaseRoot + strconv.Itoa(int(d)) + "/"
}

// Key returns the stored key for a key of d. In database 0 that is the same slice.
func (d RedisDatabase) Key(key []byte) []byte {
	if d == 0 {
		return key
	}
	return append([]byte(d.Prefix()), key...)
}

// RedisDatabaseOf returns the database to which a stored key belongs.
func RedisDatabaseOf(key []byte) RedisDatabase {
	rest, ok := bytes.CutPrefix(key, []byte(databaseRoot))
	if !ok {
		return 0
	}
	number, _, ok := bytes.Cut(rest, []byte("/"))
	for d := RedisDatabase(1); ok && d < RedisDatabases; d++ {
		if string(number) == strconv.Itoa(int(d)) {
			return d
		}
	}
	return 0
}
