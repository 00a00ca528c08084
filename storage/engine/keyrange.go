package engine

import "bytes"

// KeyRange is the keys in [Start, End). A nil End means no upper bound.
type KeyRange struct{ Start, End []byte }

// Contains reports whether key is in the range.
func (r KeyRange) Contains(key []byte) bool {
	return bytes.Compare(key, r.Start) >= 0 && (r.End == nil || bytes.Compare(key, r.End) < 0)
}

// Overlaps reports whether both ranges contain some key.
func (r KeyRange) Overlaps(o KeyRange) bool {
	return r.Contains(o.Start) && o.Contains(o.Start) || o.Contains(r.Start) && r.Contains(r.Start)
}
