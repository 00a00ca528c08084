package keyformat

import (
	"fmt"

	"github.com/ringkv/ringkv/internal/feature"
)

// RedisLevel is the feature level from which on a cluster may store every form of this package.
const RedisLevel = max(feature.SortedSets, feature.RedisDatabases)

// LevelError is returned for a key that the Redis ports of older builds would misread.
type LevelError struct{ key, reason string }

func (e *LevelError) Error() string {
	return fmt.Sprintf(`the key %.80q %s, which needs feature level %d: upgrade all nodes, and run "ringkv upgrade finish"`, e.key, e.reason, RedisLevel)
}

// NeedsLevel returns a *LevelError if a key must not be stored below Level.
func NeedsLevel(key []byte, contentType string) error {
	if contentType == RedisSortedSet {
		return &LevelError{string(key), "is a sorted set"}
	}
	if d := RedisDatabaseOf(key); d != 0 {
		return &LevelError{string(key), fmt.Sprintf("is in Redis database %d", d)}
	}
	return nil
}
