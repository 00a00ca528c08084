package engine

import (
	"bytes"
	"slices"
)

// This file has set operations on ranges of engine keys. Results share their bounds with the arguments.

// OnlyKey returns the range that has one key.
func OnlyKey(key []byte) KeyRange {
	return KeyRange{Start: key, End: append(slices.Clip(key), 0)}
}

// InAny reports whether one of the ranges contains key.
func InAny(ranges []KeyRange, key []byte) bool {
	return slices.ContainsFunc(ranges, func(r KeyRange) bool { return r.Contains(key) })
}

// Overlap returns what two overlapping ranges have in common.
func Overlap(a, b KeyRange) KeyRange {
	if bytes.Compare(b.Start, a.Start) > 0 {
		a.Start = b.Start
	}
	if b.End != nil && a.Contains(b.End) {
		a.End = b.End
	}
	return a
}

// Intersect returns the parts of ranges that are in one of the bounds. If both lists are sorted and disjoint, so is the result.
func Intersect(ranges []KeyRange, bounds ...KeyRange) (parts []KeyRange) {
	for _, r := range ranges {
		for _, b := range bounds {
			if r.Overlaps(b) {
				parts = append(parts, Overlap(r, b))
			}
		}
	}
	return parts
}
