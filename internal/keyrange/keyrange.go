// Package keyrange has set operations on ranges of engine keys. Results share their bounds with the arguments.
package keyrange

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
)

// Only returns the range that has one key.
func Only(key []byte) engine.KeyRange {
	return engine.KeyRange{Start: key, End: append(slices.Clip(key), 0)}
}

// InAny reports whether one of the ranges contains key.
func InAny(ranges []engine.KeyRange, key []byte) bool {
	return slices.ContainsFunc(ranges, func(r engine.KeyRange) bool { return r.Contains(key) })
}

// Overlap returns what two overlapping ranges have in common.
func Overlap(a, b engine.KeyRange) engine.KeyRange {
	if bytes.Compare(b.Start, a.Start) > 0 {
		a.Start = b.Start
	}
	if b.End != nil && a.Contains(b.End) {
		a.End = b.End
	}
	return a
}

// Intersect returns the parts of ranges that are in one of the bounds. If both lists are sorted and disjoint, so is the result.
func Intersect(ranges []engine.KeyRange, bounds ...engine.KeyRange) (parts []engine.KeyRange) {
	for _, r := range ranges {
		for _, b := range bounds {
			if r.Overlaps(b) {
				parts = append(parts, Overlap(r, b))
			}
		}
	}
	return parts
}
