package offline

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Doubts reports whether the report says that a key may be missing or outdated.
func (r *Report) Doubts(p ring.PartitionID, key string) bool {
	return slices.ContainsFunc(r.doubts, func(d doubt) bool {
		return d.partition == p && (d.unreplayed || engine.InAny(d.keys, layout.AppendItemKey(nil, p, []byte(key))))
	})
}
