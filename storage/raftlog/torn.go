package raftlog

import "slices"

// This file distinguishes torn writes from damage. The bytes after the last record are zeros before a write. A power loss
// leaves each sector old or new, or cuts a write at some byte. So a torn record has zeros where there should be data. A record
// that was written completely and has a wrong checksum is damaged.

// checkTail checks the bytes after the last intact record of the last segment, where record seq is expected. It returns nil if
// there is nothing or a torn write, and *CorruptError for damage.
func checkTail(s *segment, content []byte, seq uint64) error {
	if later, off := findLaterSynced(s, content, seq); later != 0 {
		return s.corrupt(s.end, "record %d is damaged: record %d at offset %d is intact and was written after it was synced",
			seq, later, off)
	}
	if !isTornRecord(content, s.end, s.seed) {
		return s.corrupt(s.end, "record %d, the last one, was written as a whole and fails its checksum", seq)
	}
	return nil
}

// findLaterSynced looks for a record after s.end that says that record seq was synced. It returns its sequence number and
// offset, or 0. If there is none, record seq and all later ones were written after the last known sync.
func findLaterSynced(s *segment, content []byte, seq uint64) (uint64, int64) {
	off := s.end + align
	if r, ok := parseRecordInfo(content[s.end:], s.seed); ok {
		off = s.end + int64(r.size())
	}
	for ; off+recordHeaderBytes <= int64(len(content)); off += align {
		r, ok := parseRecordInfo(content[off:], s.seed)
		if ok && r.seq > seq && r.durable >= seq {
			return r.seq, off
		}
	}
	return 0, 0
}

// isTornRecord reports whether a torn write can have left the bad record at off.
func isTornRecord(content []byte, off int64, seed uint32) bool {
	rec := content[off:]
	r, ok := parseRecordInfo(rec, seed)
	if !ok {
		return len(rec) < recordHeaderBytes || rec[recordHeaderBytes-1] == 0
	}
	if r.size() > len(rec) || rec[r.size()-1] == 0 {
		return true
	}
	for rec = rec[:r.size()]; len(rec) > 0; {
		n := min(int64(len(rec)), sector-off%sector)
		if allZero(rec[:n]) {
			return true
		}
		rec, off = rec[n:], off+n
	}
	return false
}

// isTornHeader reports whether a crash during the creation of a segment can have left this content.
func isTornHeader(content []byte) bool {
	if len(content) < segmentHeaderBytes {
		return true
	}
	return content[segmentHeaderBytes-1] == 0 && allZero(content[segmentHeaderBytes:])
}

func allZero(b []byte) bool {
	for len(b) >= 8 {
		if le.Uint64(b) != 0 {
			return false
		}
		b = b[8:]
	}
	return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 })
}
