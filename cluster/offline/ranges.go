package offline

import (
	"bytes"
	"slices"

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

func only(key []byte) engine.KeyRange {
	return engine.KeyRange{Start: key, End: append(slices.Clip(key), 0)}
}

func inAny(ranges []engine.KeyRange, key []byte) bool {
	return slices.ContainsFunc(ranges, func(r engine.KeyRange) bool { return r.Contains(key) })
}

// within returns the parts of ranges that are in bounds.
func within(ranges []engine.KeyRange, bounds engine.KeyRange) (parts []engine.KeyRange) {
	for _, r := range ranges {
		if !r.Overlaps(bounds) {
			continue
		}
		if bytes.Compare(r.Start, bounds.Start) < 0 {
			r.Start = bounds.Start
		}
		if bounds.End != nil && r.Contains(bounds.End) {
			r.End = bounds.End
		}
		parts = append(parts, r)
	}
	return parts
}

// without returns the parts of ranges that are in none of the others, in their order.
func without(ranges []engine.KeyRange, others ...engine.KeyRange) []engine.KeyRange {
	for _, o := range others {
		rest := within(ranges, engine.KeyRange{End: o.Start})
		if o.End != nil {
			rest = append(rest, within(ranges, engine.KeyRange{Start: o.End})...)
		}
		ranges = rest
	}
	return ranges
}
