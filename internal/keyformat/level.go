package keyformat

import (
	"github.com/ringkv/ringkv/internal/feature"
)

// RedisLevel is the feature level from which on a cluster may store every form of this package.
const RedisLevel = max(feature.SortedSets, feature.RedisDatabases)
