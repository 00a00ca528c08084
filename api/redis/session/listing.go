package session

import (
	"context"
	"errors"
	"strconv"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/catalog"
	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

// readable returns the keys of the selected database that match, and that the client may read.
func (s *Session) readable(pattern keyspace.Pattern) keyspace.Listing {
	read, _ := s.client.Prefixes()
	return keyspace.Listing{Database: s.database, Scope: keyspace.NewScope(read...), Pattern: pattern}
}

func (s *Session) scan(ctx context.Context, c *call) (resp.Value, error) {
	cursor, err := strconv.ParseUint(string(c.Args[1]), 10, 64)
	if err != nil {
		return command.ErrCursor, nil //nolint:nilerr // an error of Redis is a reply
	}
	options, reply := command.ParseScanOptions(c.Args[2:])
	if reply.IsError() {
		return reply, nil
	}
	pattern, err := keyspace.NewPattern(options.Match)
	if err != nil {
		return resp.Value{}, err
	}
	from, err := s.positionOf(ctx, cursor)
	if err != nil {
		return resp.Value{}, err
	}
	listing := s.readable(pattern)
	listing.HasType = options.HasType
	keys, next, err := s.db.Scan(ctx, listing, from, options.Count)
	if cursor = 0; err == nil && next != nil {
		cursor = s.catalog.NewCursor(next)
	}
	return resp.Array(resp.Bulk(strconv.AppendUint(nil, cursor, 10)), bulks(keys)), err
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
	keys, err := s.db.Keys(ctx, s.readable(pattern))
	return bulks(keys), err
}

func (s *Session) countKeys(ctx context.Context, _ *call) (resp.Value, error) {
	n, err := s.db.Count(ctx, s.readable(keyspace.MatchAll))
	return resp.Integer(n), err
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
	Reason: "FLUSHDB is refused, because a database may hold more than a cache: start the node with --redis-flush to allow it",
}

func (s *Session) flushDB(ctx context.Context, c *call) (resp.Value, error) {
	if n := len(c.Args); n > 2 || n == 2 && !resp.Is(c.Args[1], "sync") && !resp.Is(c.Args[1], "async") {
		return command.ErrSyntax, nil
	}
	if !s.flush {
		return resp.Value{}, errNoFlush
	}
	_, write := s.client.Prefixes()
	listing := s.readable(keyspace.MatchAll)
	listing.Scope = listing.Scope.And(keyspace.NewScope(write...))
	err := s.db.Flush(ctx, listing)
	s.countWrites(1, err)
	return command.OK, err
}
