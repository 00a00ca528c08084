package raftlog

import "fmt"

// FirstIndex returns the index of g's first entry, or of the next one if g has none. It is 1 for an unknown group.
func (l *Log) FirstIndex(g GroupID) uint64 {
	if grp := l.index.find(g); grp != nil {
		return grp.compactedIndex + 1
	}
	return 1
}

// LastIndex returns the index of g's last entry, or the compacted index if g has none. It is 0 for an unknown group.
func (l *Log) LastIndex(g GroupID) uint64 {
	if grp := l.index.find(g); grp != nil {
		return grp.last()
	}
	return 0
}

// Bytes returns the size of g's entries in the log, without record headers and padding.
func (l *Log) Bytes(g GroupID) int64 {
	if grp := l.index.find(g); grp != nil {
		return grp.bytes
	}
	return 0
}

// EntryBytes returns what Bytes counts for an entry with so many bytes of data.
func EntryBytes(data int) int64 { return entryHeaderBytes + int64(data) }

// RangeBytes is Bytes for the entries of g in [lo, hi). Those that the log does not have count as 0. It does not read the disk.
func (l *Log) RangeBytes(g GroupID, lo, hi uint64) (bytes int64) {
	grp := l.index.find(g)
	if grp == nil {
		return 0
	}
	for i := max(lo, grp.compactedIndex+1); i < min(hi, grp.last()+1); i++ {
		bytes += grp.at(i).bytes()
	}
	return bytes
}

// CompactionIndex returns the lowest index to which g can be compacted so that its remaining entries take at most the given
// number of bytes.
func (l *Log) CompactionIndex(g GroupID, bytes int64) uint64 {
	grp := l.index.find(g)
	if grp == nil {
		return 0
	}
	if grp.bytes <= bytes { // a leader keeps millions of entries while it copies a large partition
		return grp.compactedIndex
	}
	n := len(grp.locations)
	for ; n > 0; n-- {
		if bytes -= grp.locations[n-1].bytes(); bytes < 0 {
			break
		}
	}
	return grp.compactedIndex + uint64(n)
}

// HardState returns the HardState of g, or false if it was never set.
func (l *Log) HardState(g GroupID) (HardState, bool) {
	if grp := l.index.find(g); grp != nil {
		return grp.state, grp.hasState
	}
	return HardState{}, false
}

// Groups returns the IDs of all groups with a HardState, an entry or a compacted index, ascending.
func (l *Log) Groups() []GroupID {
	list := l.index.sorted()
	ids := make([]GroupID, len(list))
	for i, g := range list {
		ids[i] = g.id
	}
	return ids
}

// Term returns the term of entry i of g, also if i is the compacted index. Index 0 has term 0. Errors: ErrCompacted below the
// compacted index, ErrUnavailable above the last entry. Term does not read the disk.
func (l *Log) Term(g GroupID, i uint64) (uint64, error) {
	if l.err != nil {
		return 0, l.err
	}
	grp := l.index.find(g)
	switch {
	case grp == nil && i == 0:
		return 0, nil
	case grp == nil || i > grp.last():
		return 0, fmt.Errorf("term of entry %d of group %d: %w", i, g, ErrUnavailable)
	case i < grp.compactedIndex:
		return 0, fmt.Errorf("term of entry %d of group %d: %w", i, g, ErrCompacted)
	}
	return grp.term(i), nil
}

// Entries returns the entries [lo, hi) of g, or the first of them that take at most maxBytes in the log (28 bytes and the data
// each), but at least one. The caller owns the entries, whose data shares one allocation. Errors: *CorruptError for a wrong
// checksum, ErrCompacted or ErrUnavailable if a part of [lo, hi) is not in the log.
func (l *Log) Entries(g GroupID, lo, hi, maxBytes uint64) ([]Entry, error) {
	if l.err != nil {
		return nil, l.err
	}
	if lo >= hi {
		return nil, nil
	}
	grp := l.index.find(g)
	switch {
	case grp == nil || hi > grp.last()+1:
		return nil, fmt.Errorf("entries %d to %d of group %d: %w", lo, hi-1, g, ErrUnavailable)
	case lo <= grp.compactedIndex:
		return nil, fmt.Errorf("entries %d to %d of group %d: %w", lo, hi-1, g, ErrCompacted)
	}
	locs, bytes := limitBytes(grp.locations[lo-grp.compactedIndex-1:hi-grp.compactedIndex-1], maxBytes)
	entries := make([]Entry, 0, len(locs))
	buf := make([]byte, bytes)
	for len(locs) > 0 {
		run, size := adjacent(locs)
		if err := l.readAt(locs[0], buf[:size]); err != nil {
			return nil, err
		}
		var err error
		entries, err = l.decode(entries, g, lo+uint64(len(entries)), locs[:run], buf[:size])
		if err != nil {
			return nil, err
		}
		locs, buf = locs[run:], buf[size:]
	}
	return entries, nil
}

// limitBytes returns the first locations with at most limit bytes, but at least one, and their size.
func limitBytes(locs []location, limit uint64) ([]location, int64) {
	sum := locs[0].bytes()
	for i, at := range locs[1:] {
		if uint64(sum+at.bytes()) > limit {
			return locs[:i+1], sum
		}
		sum += at.bytes()
	}
	return locs, sum
}

// adjacent returns how many of the first locations are adjacent in one segment, and their size.
func adjacent(locs []location) (int, int64) {
	first, sum := locs[0], locs[0].bytes()
	for i, at := range locs[1:] {
		if at.segment != first.segment || int64(at.off) != int64(first.off)+sum {
			return i + 1, sum
		}
		sum += at.bytes()
	}
	return len(locs), sum
}

// readAt reads len(b) bytes from a location on.
func (l *Log) readAt(at location, b []byte) error {
	if l.recent.get(at.segment, int64(at.off), b) {
		return nil
	}
	return l.segment(at.segment).read(b, int64(at.off))
}

// decode appends the adjacent entries in b, which start at index.
func (l *Log) decode(entries []Entry, g GroupID, index uint64, locs []location, b []byte) ([]Entry, error) {
	for _, at := range locs {
		e, ok := decodeEntry(b[:at.bytes()], g, index, at)
		if !ok {
			return nil, l.segment(at.segment).corrupt(int64(at.off), "entry %d of group %d fails its checksum", index, g)
		}
		entries = append(entries, e)
		b, index = b[at.bytes():], index+1
	}
	return entries, nil
}
