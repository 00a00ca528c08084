package redissource

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// Record is a key as ringkv stores it.
type Record struct {
	Key, ContentType string
	Value            []byte
	Deadline         time.Time // on this machine's clock, so the server's may differ; zero for none
}

// Key is a key of the server.
type Key struct {
	Database int
	Name     string
	Refusal  string // why it cannot be imported, in the same words for all such keys; Record is then not valid
	Record   Record

	gone   bool // expired or deleted since SCAN
	kind   kind
	bytes  int64 // about, of its value
	fields []any // of a hash

	earliest   time.Time // the deadline lies between this and Record.Deadline; zero for none
	ttlChanged bool      // the last two replies to PTTL disagree
}

const tooLarge = "the value is larger than 1 MiB"

func newKey(db int, prefix, name string) *Key {
	stored := keyformat.RedisDatabase(db).Key([]byte(prefix + name))
	k := &Key{Database: db, Name: name, Record: Record{Key: string(stored)}}
	switch {
	case db >= keyformat.RedisDatabases:
		k.Refusal = "the database is above 15"
	case prefix+name == "":
		k.Refusal = "the key is empty"
	case len(stored) > api.MaxKeyBytes:
		k.Refusal = "the key is longer than 1,024 bytes, with its prefixes"
	case keyformat.RedisDatabaseOf(stored) != keyformat.RedisDatabase(db):
		k.Refusal = "the key begins with the prefix of another database"
	}
	return k
}

// kind says how a type of Redis is read and stored.
type kind struct {
	contentType  string
	length, read string // commands
	readArgs     []any  // after the key
	width        int    // strings for each member; 0 for a string
}

// kindOf returns the kind for a reply to TYPE.
func kindOf(name string) (kind, bool) {
	switch name {
	case "string":
		return kind{api.TypeOctetStream, "STRLEN", "GET", nil, 0}, true
	case "hash":
		return kind{keyformat.RedisHash, "HLEN", "HGETALL", nil, 2}, true
	case "set":
		return kind{keyformat.RedisSet, "SCARD", "SMEMBERS", nil, 1}, true
	case "zset":
		return kind{keyformat.RedisSortedSet, "ZCARD", "ZRANGE", []any{0, -1, "WITHSCORES"}, 2}, true
	}
	return kind{}, false
}

// encode returns the stored form of a collection.
func (k kind) encode(reply []string) (value []byte, err error) {
	if len(reply)%k.width != 0 {
		return nil, fmt.Errorf("the reply has %d strings: want pairs", len(reply))
	}
	byName := func(a, b []string) int { return strings.Compare(a[0], b[0]) }
	for _, member := range slices.SortedFunc(slices.Chunk(reply, k.width), byName) {
		value = keyformat.AppendNetstring(value, []byte(member[0]))
		switch k.contentType {
		case keyformat.RedisHash:
			value = keyformat.AppendNetstring(value, []byte(member[1]))
		case keyformat.RedisSortedSet:
			score, err := strconv.ParseFloat(member[1], 64) // versions of Redis print scores differently
			if err != nil {
				return nil, err
			}
			value = keyformat.AppendNetstring(value, keyformat.AppendScore(nil, score))
		}
		if len(value) > api.DefaultMaxValueBytes {
			break // it is refused
		}
	}
	return value, nil
}
