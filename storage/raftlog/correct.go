package raftlog

import "github.com/ringkv/ringkv/internal/codec"

// CorrectBit corrects one flipped bit in the contents of a segment, in the header or the record at the offset of a CorruptError. It reports
// whether the checksums hold afterwards. Other damage can pass for one bit, so this is for rescuing data from a copy: a node must not vote
// with such a log.
func CorrectBit(segment []byte, offset int64) (ok bool) {
	if offset < 0 || offset > int64(len(segment)-recordHeaderBytes) {
		return false
	}
	info, hasHeader := parseSegmentInfo(segment)
	if !hasHeader {
		_, ok = codec.CorrectBit(segment, codec.BitsBetween(0, min(segmentHeaderBytes, len(segment))), func() bool {
			_, ok := parseSegmentInfo(segment)
			return ok
		})
		return ok
	}
	record := segment[offset:]
	intact := func() bool {
		_, _, ok := parseRecord(record, info.seed())
		return ok
	}
	if r, hasHeader := parseRecordInfo(record, info.seed()); hasHeader && r.size() <= len(record) {
		body := record[recordHeaderBytes:r.size()]
		_, ok = codec.CorrectBit(body, codec.LocateBit(body, r.crc), intact)
	} else {
		_, ok = codec.CorrectBit(record, codec.BitsBetween(0, recordHeaderBytes), intact)
	}
	return ok
}
