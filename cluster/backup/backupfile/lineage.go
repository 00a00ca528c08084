package backupfile

import (
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
)

// Lineage says by which way a partition has come to a Position. Indexes alone do not: after its disks were rolled back, a partition
// reaches the same indexes with other entries.
type Lineage struct {
	From      uint64     // the lineage says nothing about lower indexes
	Timelines []Timeline // the oldest first; the last one is that of the position, and ends there
}

// Timeline is a raft term in which a cut has seen the partition. layout.Timeline says why its ID tells histories apart.
type Timeline struct {
	ID  uint32
	End uint64 // the index of its last entry
}

// admits reports whether the state at the end of a timeline may lie on the lineage.
func (l *Lineage) admits(seen Timeline) bool {
	return seen.End < l.From || slices.ContainsFunc(l.Timelines, func(t Timeline) bool { return t.ID == seen.ID && t.End >= seen.End })
}

// Precedes reports whether a cluster can have come from p to a later position. It is exact if both have lineages, and those of later
// reach back to p. The lineages in a file of changes reach back to every position to which the file applies.
func (p *Position) Precedes(later *Position) bool {
	if !p.SameHistory(later) || p.Lineages != nil && later.Lineages == nil { // a cluster never loses its timelines
		return false
	}
	for i := range p.Partitions {
		if p.Partitions[i].Applied > later.Partitions[i].Applied {
			return false
		}
	}
	for i, own := range p.Lineages {
		if !later.Lineages[i].admits(own.Timelines[len(own.Timelines)-1]) {
			return false
		}
	}
	return true
}

// SetPosition sets Position, Number and Lineages.
func (h *Header) SetPosition(p *Position) {
	h.Position = p.Append(nil)
	h.Number = p.Number()
	h.Lineages = p.appendLineages(nil)
}

// ParsePosition returns what SetPosition has set. Errors: ErrMalformedPosition.
func (h *Header) ParsePosition() (*Position, error) {
	p, err := ParsePosition(h.Position)
	if err != nil || len(h.Lineages) == 0 {
		return p, err
	}
	if err := p.parseLineages(h.Lineages); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformedPosition, err)
	}
	return p, nil
}

// appendLineages encodes differences, which are mostly 0: the timelines that one cut has begun share their ID.
func (p *Position) appendLineages(dst []byte) []byte {
	var previousID uint32
	for i, l := range p.Lineages {
		applied := p.Partitions[i].Applied
		dst = codec.AppendUvarints(dst, applied-l.From, uint64(len(l.Timelines)))
		for _, t := range l.Timelines {
			dst = codec.AppendUvarints(dst, uint64(t.ID^previousID), applied-t.End)
			previousID = t.ID
		}
	}
	return dst
}

func (p *Position) parseLineages(b []byte) error {
	d := codec.NewDecoder(b)
	p.Lineages = make([]Lineage, len(p.Partitions))
	var id uint32
	for i, part := range p.Partitions {
		l := &p.Lineages[i]
		l.From = part.Applied - d.Uvarint()
		for range d.Count(2) {
			id ^= d.Uint32()
			l.Timelines = append(l.Timelines, Timeline{ID: id, End: part.Applied - d.Uvarint()})
		}
		if n := len(l.Timelines); n == 0 || l.Timelines[n-1].End != part.Applied {
			return fmt.Errorf("the lineage of partition %d does not end at its position", i)
		}
	}
	return d.Finish()
}
