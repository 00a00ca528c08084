package offline

import (
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

func stateRange(id ring.PartitionID) engine.KeyRange {
	start, end := layout.StateRange(id)
	return engine.KeyRange{Start: start, End: end}
}

// bucketRange returns the range from one bucket to the end of another.
func bucketRange(id ring.PartitionID, first, last layout.Bucket) engine.KeyRange {
	return engine.KeyRange{Start: layout.AppendPrefix(nil, id, first), End: layout.AppendPrefix(nil, id, last+1)}
}

// without returns the parts of ranges that are in none of the others, in their order.
func without(ranges []engine.KeyRange, others ...engine.KeyRange) []engine.KeyRange {
	for _, o := range others {
		rest := engine.Intersect(ranges, engine.KeyRange{End: o.Start})
		if o.End != nil {
			rest = append(rest, engine.Intersect(ranges, engine.KeyRange{Start: o.End})...)
		}
		ranges = rest
	}
	return ranges
}
