package session

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/redis/catalog"
	"github.com/ringkv/ringkv/api/internal/redis/command"
	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
)

const defaultScanCount = 10

func (s *Session) readable() keyspace.Scope {
	read, _ := s.client.Prefixes()
	return keyspace.NewScope(read...)
}

func (s *Session) scan(ctx context.Context, c *call) (resp.Value, error) {
	cursor, err := strconv.ParseUint(string(c.Args[1]), 10, 64)
	if err != nil {
		return resp.Error("ERR invalid cursor"), nil //nolint:nilerr // an error of Redis is a reply
	}
	match, count, reply := scanOptions(c.Args[2:])
	if reply.IsError() {
		return reply, nil
	}
	pattern, err := keyspace.NewPattern(match)
	if err != nil {
		return resp.Value{}, err
	}
	from, err := s.positionOf(ctx, cursor)
	if err != nil {
		return resp.Value{}, err
	}
	keys, next, err := s.db.Scan(ctx, s.readable(), pattern, from, count)
	if cursor = 0; err == nil && next != nil {
		cursor = s.catalog.NewCursor(next)
	}
	return resp.Array(resp.Bulk(strconv.AppendUint(nil, cursor, 10)), bulks(keys)), err
}

// scanOptions parses the options of SCAN. The reply is an error if they are invalid.
func scanOptions(options command.Args) (match []byte, count int, reply resp.Value) {
	match, count = []byte(keyspace.MatchAll), defaultScanCount
	for option := range slices.Chunk(options, 2) {
		switch {
		case len(option) == 2 && resp.Is(option[0], "match"):
			match = option[1]
		case len(option) == 2 && resp.Is(option[0], "count"):
			n, ok := resp.ParseInt(option[1])
			if !ok {
				return nil, 0, command.ErrInteger
			}
			if n < 1 {
				return nil, 0, command.ErrSyntax
			}
			count = int(min(n, api.MaxListLimit))
		case len(option) == 2 && resp.Is(option[0], "type"):
			return nil, 0, resp.Error("ERR syntax error: SCAN has only the options MATCH and COUNT")
		default:
			return nil, 0, command.ErrSyntax
		}
	}
	return match, count, command.OK
}

func (s *Session) positionOf(ctx context.Context, cursor uint64) ([]byte, error) {
	if cursor == 0 {
		return nil, nil
	}
	switch from, err := s.catalog.Position(ctx, cursor); {
	case errors.Is(err, catalog.ErrNoCursor):
		return nil, keyspace.Refusal("%v", err)
	case err != nil:
		return nil, keyspace.Abort("the node that has the cursor does not answer")
	default:
		return from, nil
	}
}

func (s *Session) listKeys(ctx context.Context, c *call) (resp.Value, error) {
	pattern, err := keyspace.NewPattern(c.Args[1])
	if err != nil {
		return resp.Value{}, err
	}
	keys, err := s.db.Keys(ctx, s.readable(), pattern)
	return bulks(keys), err
}

func bulks(keys [][]byte) resp.Value {
	values := make([]resp.Value, len(keys))
	for i, key := range keys {
		values[i] = resp.Bulk(key)
	}
	return resp.Array(values...)
}

var errNoFlush = &keyspace.Error{
	Code: keyspace.Refused, Cause: api.ErrForbidden,
	Reason: "FLUSHDB is refused, because it would delete all keys of the cluster and not only a cache: start the node with --redis-flush to allow it",
}

func (s *Session) flushDB(ctx context.Context, c *call) (resp.Value, error) {
	if n := len(c.Args); n > 2 || n == 2 && !resp.Is(c.Args[1], "sync") && !resp.Is(c.Args[1], "async") {
		return command.ErrSyntax, nil
	}
	if !s.flush {
		return resp.Value{}, errNoFlush
	}
	_, write := s.client.Prefixes()
	return command.OK, s.db.Flush(ctx, s.readable().And(keyspace.NewScope(write...)))
}
