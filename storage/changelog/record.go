package changelog

import (
	"encoding/binary"
	"math"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// A file NUMBER.changes consists of records: [length u32 LE][CRC-32C u32 LE][payload]. A payload is
// [partition][From][Through - From][Data], with uvarints. An incomplete or damaged record ends its file.
const (
	recordHeaderBytes = 8
	maxPayload        = 64 << 20 // an engine batch of one partition holds less
)

func appendRecord(dst []byte, c *change.Batch) []byte {
	start := len(dst)
	dst = append(dst, make([]byte, recordHeaderBytes)...)
	dst = codec.AppendUvarints(dst, uint64(c.Partition), c.From, c.Through-c.From)
	dst = append(dst, c.Data...)
	payload := dst[start+recordHeaderBytes:]
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(payload)))
	binary.LittleEndian.PutUint32(dst[start+4:], codec.Checksum(payload))
	return dst
}

// decodeRecord decodes the record at the start of b and returns its length. The result aliases b. The error is errTorn if there is
// no intact record.
func decodeRecord(b []byte) (c change.Batch, size int, err error) {
	if len(b) < recordHeaderBytes {
		return c, 0, errTorn
	}
	n := binary.LittleEndian.Uint32(b)
	if n == 0 || n > maxPayload || uint64(n) > uint64(len(b)-recordHeaderBytes) {
		return c, 0, errTorn
	}
	payload := b[recordHeaderBytes : recordHeaderBytes+n]
	if codec.Checksum(payload) != binary.LittleEndian.Uint32(b[4:]) {
		return c, 0, errTorn
	}
	c, err = decodePayload(payload)
	return c, recordHeaderBytes + int(n), err
}

func decodePayload(b []byte) (change.Batch, error) {
	d := codec.Decoder{Rest: b}
	partition, from, entries := d.UpTo(math.MaxUint16), d.Uvarint(), d.Uvarint()
	if d.Err != nil || from+entries < from {
		return change.Batch{}, errTorn
	}
	return change.Batch{Partition: ring.PartitionID(partition), From: from, Through: from + entries, Data: d.Rest}, nil
}
