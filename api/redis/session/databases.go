package session

import (
	"context"

	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/keyformat"
)

var (
	errNoDatabase   = unsupported("SELECT", "there are only the databases 0 to 15", "DB index is out of range")
	errSelectFailed = keyspace.Refusal("the last SELECT has failed, so commands on keys are refused until one succeeds")
)

// databaseOf returns the database that a SELECT names. Its errors are no replies, so the other commands of a transaction or a script do not
// run in the wrong database.
func databaseOf(args command.Args) (keyformat.RedisDatabase, error) {
	n, ok := resp.ParseInt(args[1])
	if !ok || n < 0 || n >= keyformat.RedisDatabases {
		return 0, errNoDatabase
	}
	return keyformat.RedisDatabase(n), nil
}

// selectDB remembers a failure, because some clients go on after it. Their keys would mix with those of another database.
func (s *Session) selectDB(_ context.Context, c *call) (resp.Value, error) {
	if _, ok := resp.ParseInt(c.Args[1]); !ok {
		return command.ErrInteger, nil
	}
	var err error
	s.database, err = databaseOf(c.Args)
	s.selectFailed = err != nil
	return command.OK, err
}

// selectDespite is selectDB after a failure of the node. It selects the database if it can, since a client sends SELECT only once.
func (s *Session) selectDespite(ctx context.Context, c *call, failure error) (resp.Value, error) {
	if c.Skipped != nil {
		s.selectFailed = true
		return resp.Value{}, failure
	}
	return s.selectDB(ctx, c)
}

// selected returns the database of the next command.
func (s *Session) selected() keyformat.RedisDatabase {
	if s.multi != nil {
		return s.multi.database
	}
	return s.database
}

// useStoredKeys replaces the keys of c by those under which its database stores them. Nothing after it needs to know the database.
// It works on a copy, because a command of a pipeline may be looked up several times.
func (c *call) useStoredKeys(where command.KeyArgs) {
	const sliceMemory = 24
	if c.database == 0 || len(c.keys) == 0 {
		return
	}
	c.Command = new(*c.Command)
	c.Args = where.Map(c.Args, c.database.Key)
	c.keys = where.Of(c.Args)
	c.copied = int64(len(c.Args)) * sliceMemory
	for _, key := range c.keys {
		c.copied += int64(cap(key))
	}
}

func storedKeys(database keyformat.RedisDatabase, keys [][]byte) [][]byte {
	if database == 0 {
		return keys
	}
	stored := make([][]byte, len(keys))
	for i, key := range keys {
		stored[i] = database.Key(key)
	}
	return stored
}
