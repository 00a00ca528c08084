package layout

import (
	"encoding/binary"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
)

const (
	// MaxTimelines is how many timelines a partition remembers. A rolling restart adds a few.
	MaxTimelines = 16
	// MaxTimelinesBytes is the length of their longest encoding.
	MaxTimelinesBytes = 1 + MaxTimelines*(binary.MaxVarintLen32+2*binary.MaxVarintLen64)
)

// Timeline gives the entries of one raft term a random ID. Terms and indexes recur after the disks were rolled back, but an ID does not.
// So a state that was seen in a timeline is in the partition's past exactly if the partition has that timeline, up to that index.
type Timeline struct {
	ID   uint32
	Term uint64
	End  uint64 // the index of the term's last entry; 0 while that term is Meta.AppliedTerm
}

// Timeline returns the timeline of the last applied entry, and false if its term has none.
func (m *Meta) Timeline() (Timeline, bool) {
	if n := len(m.Timelines); n > 0 && m.Timelines[n-1].Term == m.AppliedTerm {
		return m.Timelines[n-1], true
	}
	return Timeline{}, false
}

// BeginTimeline gives the term of the last applied entry an ID, unless it has one. It returns the term's timeline.
func (m *Meta) BeginTimeline(id uint32) Timeline {
	if current, ok := m.Timeline(); ok {
		return current
	}
	begun := Timeline{ID: id, Term: m.AppliedTerm}
	kept := m.Timelines[max(len(m.Timelines)+1-MaxTimelines, 0):]
	m.Timelines = append(slices.Clip(kept), begun)
	return begun
}

// EndTimeline must be called before the first entry of a new term is applied.
func (m *Meta) EndTimeline() {
	if _, ok := m.Timeline(); ok {
		m.Timelines = slices.Clone(m.Timelines)
		m.Timelines[len(m.Timelines)-1].End = m.Applied
	}
}

// AppendTimelines appends the encoding of a list.
func AppendTimelines(dst []byte, timelines []Timeline) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(timelines)))
	for _, t := range timelines {
		dst = codec.AppendUvarints(dst, uint64(t.ID), t.Term, t.End)
	}
	return dst
}

// DecodeTimelines reads what AppendTimelines wrote.
func DecodeTimelines(d *codec.Decoder) (timelines []Timeline) {
	for range d.Count(3) {
		timelines = append(timelines, Timeline{ID: d.Uint32(), Term: d.Uvarint(), End: d.Uvarint()})
	}
	return timelines
}
