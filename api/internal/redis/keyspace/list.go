package keyspace

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/txn"
)

const (
	maxListedKeys  = 100_000
	maxListedBytes = 2 * MaxBytes
)

// Scope is the keys with one of some prefixes. They are ascending, and none begins with another.
type Scope []string

// NewScope returns the scope of prefixes in any order. The empty prefix stands for all keys.
func NewScope(prefixes ...string) Scope {
	var s Scope
	for _, p := range slices.Sorted(slices.Values(prefixes)) {
		if len(s) == 0 || !strings.HasPrefix(p, s[len(s)-1]) {
			s = append(s, p)
		}
	}
	return s
}

// And returns the keys that are in both scopes.
func (s Scope) And(other Scope) Scope {
	var both []string
	for _, a := range s {
		for _, b := range other {
			if strings.HasPrefix(a, b) || strings.HasPrefix(b, a) {
				both = append(both, max(a, b))
			}
		}
	}
	return NewScope(both...)
}

// Scan looks at up to count keys of a scope, from a position on. It returns those that match, and the next position; nil after the last key.
func (db *DB) Scan(ctx context.Context, s Scope, pattern Pattern, from []byte, count int) (keys [][]byte, next []byte, err error) {
	s = s.And(Scope{pattern.prefix()})
	i := slices.IndexFunc(s, func(p string) bool { return string(from) <= p || bytes.HasPrefix(from, []byte(p)) })
	if i < 0 {
		return nil, nil, nil
	}
	keys, next, err = db.store.List(ctx, []byte(s[i]), []byte(max(string(from), s[i])), min(count, api.MaxListLimit))
	if err != nil {
		return nil, nil, ErrorOf(err, false)
	}
	if next == nil && i+1 < len(s) {
		next = []byte(s[i+1])
	}
	keys = slices.DeleteFunc(keys, func(key []byte) bool { return ctx.Err() != nil || !pattern.Match(key) })
	return keys, next, ErrorOf(ctx.Err(), false)
}

// eachPage calls visit with the pages of a scan. visit returns how many bytes of memory it keeps.
func (db *DB) eachPage(ctx context.Context, s Scope, pattern Pattern, visit func(keys [][]byte) (int64, error)) error {
	claim := budget.Of(ctx)
	for from := []byte{}; from != nil; {
		before := claim.Bytes()
		keys, next, err := db.Scan(ctx, s, pattern, from, api.MaxListLimit)
		if err != nil {
			return err
		}
		kept, err := visit(keys)
		if err != nil {
			return err
		}
		claim.Set(before)
		if err := claim.Wait(ctx, kept); err != nil {
			return ErrorOf(err, false)
		}
		from = next
	}
	return nil
}

// Keys returns all keys of a scope that match, or an error if there are too many.
func (db *DB) Keys(ctx context.Context, s Scope, pattern Pattern) (all [][]byte, err error) {
	size := 0
	err = db.eachPage(ctx, s, pattern, func(keys [][]byte) (int64, error) {
		before := size
		for _, key := range keys {
			all, size = append(all, bytes.Clone(key)), size+len(key) // the page may be much larger than what matches
		}
		if len(all) > maxListedKeys || size > maxListedBytes {
			return 0, Refusal("KEYS returns at most %d keys and %d bytes: use SCAN", maxListedKeys, maxListedBytes)
		}
		return int64(2*(size-before) + 2*valueMemory*len(keys)), nil
	})
	return all, err
}

// Flush deletes the keys of a scope, one page after the other.
func (db *DB) Flush(ctx context.Context, s Scope) error {
	deleted := 0
	err := db.eachPage(ctx, s, MatchAll, func(keys [][]byte) (int64, error) {
		if len(keys) == 0 {
			return 0, nil
		}
		r, size := new(txn.Request), 0
		for _, key := range keys {
			r.Then, size = append(r.Then, DeleteOp(key)), size+len(key)
		}
		_, err := db.transact(ctx, r, size)
		if err == nil {
			deleted += len(keys)
		}
		return 0, err
	})
	if err == nil || deleted == 0 {
		return err
	}
	return &Error{Unknown, fmt.Sprintf("FLUSHDB has deleted %d keys, and others may remain; send it again: %s", deleted, AsError(err, true).Reason), err}
}
