package fieldindex

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
)

// Misfits counts the misfits that might match a request, up to MaxMisfits. The zero value has none.
type Misfits struct {
	Count int
	Key   []byte // the lowest of those that were counted
}

// Add counts one misfit. It does not keep key.
func (m *Misfits) Add(key []byte) { m.Merge(Misfits{1, key}) }

// Merge counts further misfits.
func (m *Misfits) Merge(other Misfits) {
	if other.Count > 0 && (m.Count == 0 || bytes.Compare(other.Key, m.Key) < 0) {
		m.Key = slices.Clone(other.Key)
	}
	m.Count = min(m.Count+other.Count, MaxMisfits)
}

// Append appends the encoding of m, for another node.
func (m *Misfits) Append(dst []byte) []byte {
	return codec.AppendBytes(codec.AppendUvarints(dst, uint64(m.Count)), m.Key)
}

// NextMisfits decodes what Append has written.
func NextMisfits(d *codec.Decoder) Misfits {
	return Misfits{Count: int(d.UpTo(MaxMisfits)), Key: d.Bytes()}
}

// Span is the positions [Low, High) of an index.
type Span struct{ Low, High []byte }

// Contains reports whether a position lies in the span.
func (s Span) Contains(position []byte) bool {
	return bytes.Compare(position, s.Low) >= 0 && bytes.Compare(position, s.High) < 0
}

// AllMisfits returns the span in which an index has each of its misfits a second time, in the order of their keys.
func AllMisfits() Span { return Span{[]byte{tagMisfit}, []byte{tagMisfit + 1}} }

// MisfitSpans returns the positions of the records that might match a valid query: each field that it uses matches or is unfit, and at
// least one is unfit. The spans are disjoint, and lie outside its Bounds. With four such fields there are 15.
//
// For equal ["a"] and a range r, these are (unfit, unfit), (unfit, r) and ("a", unfit).
func (x *Index) MisfitSpans(q Query) (spans []Span) {
	stems := [][]byte{nil} // the first one has no unfit field
	for i, value := range q.Equal {
		for at, stem := range stems {
			stems[at], _ = x.Fields[i].AppendOperand(slices.Clip(stem), value, "")
			stems = append(stems, AppendUnfit(slices.Clip(stem)))
		}
	}
	below := func(stem []byte) Span { return Span{stem, codec.PrefixEnd(stem)} }
	if q.Start == nil && q.End == nil {
		for _, stem := range stems[1:] {
			spans = append(spans, below(stem))
		}
		return spans
	}
	low, high, _ := x.Fields[len(q.Equal)].Range(q.Start, q.End, "")
	for at, stem := range stems {
		spans = append(spans, below(AppendUnfit(slices.Clip(stem))))
		if at > 0 {
			spans = append(spans, Span{slices.Concat(stem, low), slices.Concat(stem, high)})
		}
	}
	return spans
}
