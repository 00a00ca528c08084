package keyspace

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/load/budget"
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

// Listed is a key in a listing of the Store.
type Listed struct {
	Key         []byte
	ContentType string
	TTL         time.Duration // remaining; 0 if the key does not expire
}

// Listing selects keys of one database.
type Listing struct {
	Database keyformat.RedisDatabase
	Scope    Scope                         // of the stored keys
	Pattern  Pattern                       // of the keys as the client names them
	HasType  func(contentType string) bool // nil for all types
}

// Scan looks at up to count keys, from a position on. It returns those of the listing as the client names them, and the next position;
// nil after the last key.
func (db *DB) Scan(ctx context.Context, l Listing, from []byte, count int) (keys [][]byte, next []byte, err error) {
	root := l.Database.Prefix()
	prefix := root + l.Pattern.prefix()
	s := l.Scope.And(Scope{prefix[:min(len(prefix), api.MaxKeyBytes)]})
	if other := keyformat.RedisDatabaseOf(from); l.Database == 0 && other != 0 { // one page skips that database, whatever its size
		from = []byte(other.Prefix())
		from[len(from)-1]++
	}
	i := slices.IndexFunc(s, func(p string) bool { return string(from) <= p || bytes.HasPrefix(from, []byte(p)) })
	if i < 0 {
		return nil, nil, nil
	}
	page, next, err := db.store.List(ctx, []byte(s[i]), []byte(max(string(from), s[i])), min(count, api.MaxListLimit))
	if err != nil {
		return nil, nil, ErrorOf(err, false)
	}
	if next == nil && i+1 < len(s) {
		next = []byte(s[i+1])
	}
	for _, it := range page {
		key := it.Key[len(root):]
		if ctx.Err() == nil && keyformat.RedisDatabaseOf(it.Key) == l.Database && (l.HasType == nil || l.HasType(it.ContentType)) && l.Pattern.Match(key) {
			keys = append(keys, key)
		}
	}
	return keys, next, ErrorOf(ctx.Err(), false)
}

// eachPage calls visit with the pages of a scan. visit returns how many bytes of memory it keeps.
func (db *DB) eachPage(ctx context.Context, l Listing, visit func(keys [][]byte) (int64, error)) error {
	claim := budget.Of(ctx)
	for from := []byte{}; from != nil; {
		before := claim.Bytes()
		keys, next, err := db.Scan(ctx, l, from, api.MaxListLimit)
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

// Keys returns all keys of a listing, or an error if there are too many.
func (db *DB) Keys(ctx context.Context, l Listing) (all [][]byte, err error) {
	size := 0
	err = db.eachPage(ctx, l, func(keys [][]byte) (int64, error) {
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

// Count returns the number of keys in the scope of a listing. It lists a few, because only a listing lets the keys expire that have just
// passed their deadlines. The leaders count many.
func (db *DB) Count(ctx context.Context, l Listing) (n int64, err error) {
	if few, err := db.countByListing(ctx, l, api.MaxListLimit); !errors.Is(err, errManyKeys) {
		return few, err
	}
	for _, prefix := range l.Scope.And(Scope{l.Database.Prefix()}) {
		part, err := db.countPrefix(ctx, l.Database, prefix)
		if errors.Is(err, api.ErrUpgradePending) {
			return db.countByListing(ctx, l, math.MaxInt64)
		}
		if err != nil {
			return 0, ErrorOf(err, false)
		}
		n += part
	}
	return n, nil
}

// countPrefix counts the stored keys with a prefix that belong to a database. Database 0 has all keys that no other one has.
func (db *DB) countPrefix(ctx context.Context, database keyformat.RedisDatabase, prefix string) (int64, error) {
	if keyformat.RedisDatabaseOf([]byte(prefix)) != database {
		return 0, nil
	}
	var except [][]byte
	for other := keyformat.RedisDatabase(1); database == 0 && other < keyformat.RedisDatabases; other++ {
		if strings.HasPrefix(other.Prefix(), prefix) {
			except = append(except, []byte(other.Prefix()))
		}
	}
	return db.store.Count(ctx, []byte(prefix), except)
}

var errManyKeys = errors.New("too many keys to count by a listing")

// countByListing returns errManyKeys once it has reached a limit.
func (db *DB) countByListing(ctx context.Context, l Listing, limit int64) (n int64, err error) {
	err = db.eachPage(ctx, l, func(keys [][]byte) (int64, error) {
		n += int64(len(keys))
		if n >= limit {
			return 0, errManyKeys
		}
		return 0, nil
	})
	if err != nil && n > 0 && timeLeft(ctx) <= 0 {
		return 0, Abort(fmt.Sprintf("DBSIZE has counted %d keys when it timed out: count with SCAN", n))
	}
	return n, err
}

var errUnchecked = Abort(`FLUSHDB could not check all keys for journals and consumer groups in time: ` +
	`if the database is large, use SCAN and DEL, or "ringkv delete --prefix"`)

// Flush deletes the keys of a listing, one page after the other. It begins with the keys of protected types, so a refusal comes before
// any deletion. Below feature.ProtectedKeys the partitions refuse none.
func (db *DB) Flush(ctx context.Context, l Listing) error {
	deleted := 0
	deletePage := func(keys [][]byte) (int64, error) {
		if len(keys) == 0 {
			return 0, nil
		}
		r, size := new(txn.Request), 0
		for _, key := range keys {
			key = l.Database.Key(key)
			r.Then, size = append(r.Then, DeleteOp(key)), size+len(key)
		}
		_, err := db.transact(forPiece(ctx, int64(deleted)), r, size)
		if err == nil {
			deleted += len(keys)
		}
		return 0, err
	}
	protected := l
	protected.HasType = keyformat.IsProtected
	check, cancel := context.WithTimeout(ctx, timeLeft(ctx)/2) // the deletions need the rest
	defer cancel()
	err := db.eachPage(check, protected, deletePage)
	if err == nil {
		err = db.eachPage(ctx, l, deletePage)
	} else if check.Err() != nil && IsFailure(err) && !IsUnknown(err) {
		err = errUnchecked
	}
	if err == nil || deleted == 0 {
		return err
	}
	return partlyDeleted(int64(deleted), err)
}
