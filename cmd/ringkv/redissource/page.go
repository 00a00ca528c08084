package redissource

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const (
	// batchBytes is about how many bytes of values one pipeline fetches.
	batchBytes = 4 << 20
	// A collection beyond either bound cannot fit into a value, so it is refused unread. A member takes at least 4 bytes in ringkv, unless
	// it is empty, and Redis adds less than 200.
	maxMembers = api.DefaultMaxValueBytes / 4
	maxMemory  = 64 * api.DefaultMaxValueBytes
	// valueAttempts is how often a value is read whose TTL keeps changing.
	valueAttempts = 5
	// ttlRounding is by how much two replies to PTTL can differ about the same deadline.
	ttlRounding = 2 * time.Millisecond
)

// readPage learns the types, sizes and TTLs of keys, and then fetches their values in batches.
func (s *Server) readPage(ctx context.Context, page []*Key, each func(*Key) error) error {
	if err := s.ask(ctx, page, typeQuery, lengthQuery, memoryQuery, ttlQuery); err != nil {
		return err
	}
	for len(page) > 0 {
		n := 0
		for bytes := int64(0); n < len(page) && bytes < batchBytes; n++ {
			bytes += page[n].bytes
		}
		if err := s.readValues(ctx, page[:n]); err != nil {
			return err
		}
		for _, k := range page[:n] {
			if k.gone {
				continue
			}
			if err := each(k); err != nil {
				return err
			}
		}
		clear(page[:n]) // releases the values
		page = page[n:]
	}
	return nil
}

// readValues reads each value between two equal readings of its TTL. Otherwise a key that is replaced meanwhile would get the old value
// with the new TTL. MULTI would need a permission that the users of an import lack.
func (s *Server) readValues(ctx context.Context, keys []*Key) error {
	keys = slices.Clone(keys)
	for attempt := 0; attempt < valueAttempts && len(keys) > 0; attempt++ {
		if err := s.ask(ctx, keys, valueQuery, s.fieldTTLQuery, ttlQuery); err != nil {
			return err
		}
		keys = slices.DeleteFunc(keys, func(k *Key) bool { return k.gone || k.Refusal != "" || !k.ttlChanged })
	}
	for _, k := range keys {
		k.Refusal = "its TTL kept changing while it was read"
	}
	return nil
}

// query returns a command about a key, nil for none, and a function that stores the reply in the key.
type query func(k *Key) (command []any, store func(*redis.Cmd) error)

// ask sends one pipeline for each query. It leaves out keys that are gone or refused.
func (s *Server) ask(ctx context.Context, keys []*Key, queries ...query) error {
	for _, q := range queries {
		var replies []func() error
		pipe := s.conn.Pipeline()
		for _, k := range keys {
			if k.gone || k.Refusal != "" {
				continue
			}
			if command, store := q(k); command != nil {
				reply := pipe.Do(ctx, command...)
				replies = append(replies, func() error { return k.classify(reply.Name(), store(reply)) })
			}
		}
		if _, err := pipe.Exec(ctx); err != nil && !isReply(err) {
			return err
		}
		for _, store := range replies {
			if err := store(); err != nil {
				return err
			}
		}
	}
	return nil
}

// isReply reports whether the server has sent an error, so that the connection is intact.
func isReply(err error) bool { return errors.As(err, new(redis.Error)) }

// classify records an error that concerns only this key, and returns any other.
func (k *Key) classify(command string, err error) error {
	switch {
	case errors.Is(err, redis.Nil):
		k.gone = true
	case redis.HasErrorPrefix(err, "WRONGTYPE"):
		k.Refusal = "its type changed while it was read"
	case redis.HasErrorPrefix(err, "NOPERM"):
		k.Refusal = "the user of Redis may not run " + command + " on it"
	case err != nil:
		return fmt.Errorf("%s %.80q: %w", command, k.Name, err)
	}
	return nil
}

func typeQuery(k *Key) ([]any, func(*redis.Cmd) error) {
	return []any{"TYPE", k.Name}, func(reply *redis.Cmd) error {
		name, err := reply.Text()
		kind, known := kindOf(name)
		if !known {
			k.Refusal = fmt.Sprintf("ringkv has no type %.20q", name)
		}
		k.kind, k.Record.ContentType, k.gone = kind, kind.contentType, name == "none"
		return err
	}
}

func lengthQuery(k *Key) ([]any, func(*redis.Cmd) error) {
	return []any{k.kind.length, k.Name}, func(reply *redis.Cmd) (err error) {
		if k.bytes, err = reply.Int64(); k.bytes > api.DefaultMaxValueBytes || k.kind.width > 0 && k.bytes > maxMembers {
			k.Refusal = tooLarge
		}
		return err
	}
}

// memoryQuery must follow lengthQuery, because the server visits every member for it.
func memoryQuery(k *Key) ([]any, func(*redis.Cmd) error) {
	if k.kind.width == 0 {
		return nil, nil
	}
	return []any{"MEMORY", "USAGE", k.Name, "SAMPLES", 0}, func(reply *redis.Cmd) (err error) {
		if k.bytes, err = reply.Int64(); isReply(err) { // some hosted servers lack the command
			k.bytes = batchBytes / 32
			return nil
		}
		if k.bytes > maxMemory {
			k.Refusal = tooLarge
		}
		return err
	}
}

func valueQuery(k *Key) ([]any, func(*redis.Cmd) error) {
	return append([]any{k.kind.read, k.Name}, k.kind.readArgs...), func(reply *redis.Cmd) (err error) {
		if k.Record.Value, err = k.valueOf(reply); len(k.Record.Value) > api.DefaultMaxValueBytes {
			k.Refusal = tooLarge
		}
		return err
	}
}

func (k *Key) valueOf(reply *redis.Cmd) ([]byte, error) {
	if k.kind.width == 0 {
		text, err := reply.Text()
		return []byte(text), err
	}
	texts, err := reply.StringSlice()
	if err != nil {
		return nil, err
	}
	k.gone, k.fields = len(texts) == 0, nil
	if k.kind.contentType == keyformat.RedisHash {
		for pair := range slices.Chunk(texts, 2) {
			k.fields = append(k.fields, pair[0])
		}
	}
	return k.kind.encode(texts)
}

// fieldTTLQuery refuses a hash whose fields expire, as they can since Redis 7.4. In ringkv they would stay.
func (s *Server) fieldTTLQuery(k *Key) ([]any, func(*redis.Cmd) error) {
	if s.noFieldTTLs || len(k.fields) == 0 {
		return nil, nil
	}
	return append([]any{"HPTTL", k.Name, "FIELDS", len(k.fields)}, k.fields...), func(reply *redis.Cmd) error {
		ttls, err := reply.Int64Slice()
		if redis.HasErrorPrefix(err, "unknown command") {
			s.noFieldTTLs = true
			return nil
		}
		const permanent, missing = -1, -2
		switch {
		case err != nil:
		case !slices.ContainsFunc(ttls, func(ttl int64) bool { return ttl != missing }):
			k.gone = true
		case slices.ContainsFunc(ttls, func(ttl int64) bool { return ttl != permanent }):
			k.Refusal = "fields of the hash have TTLs of their own, or were just deleted"
		}
		return err
	}
}

// ttlQuery counts the TTL from the arrival of the reply, so the deadline is never early.
func ttlQuery(k *Key) ([]any, func(*redis.Cmd) error) {
	sent := time.Now()
	return []any{"PTTL", k.Name}, func(reply *redis.Cmd) error {
		var earliest, latest time.Time
		switch ms, err := reply.Int64(); {
		case err != nil:
			return err
		case ms == -2:
			k.gone = true
		case ms > api.MaxTTL.Milliseconds():
			k.Refusal = "the TTL is longer than 87,600 h"
		case ms >= 0:
			ttl := time.Duration(ms) * time.Millisecond
			earliest, latest = sent.Add(ttl-ttlRounding), time.Now().Add(ttl)
		}
		k.ttlChanged = earliest.After(k.Record.Deadline) || k.earliest.After(latest)
		k.earliest, k.Record.Deadline = earliest, latest
		return nil
	}
}
