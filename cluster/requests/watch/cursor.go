package watch

import (
	"encoding/base64"
	"encoding/binary"
	"hash/fnv"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
)

// A cursor encodes a position for a prefix in a cluster. With 64 partitions it has about 300 characters. It is the unpadded base64url
// encoding of
//
//	format u8, cluster u32, prefix u32, number of partitions uvarint, index uvarint for each partition,
//	for each partial entry: partition uvarint, number of passed changes uvarint,
//	CRC32C u32 of all bytes before
//
// Cluster and prefix are hashes. Integers are big-endian or shortest-form uvarints, so every position has exactly one cursor. The
// checksum detects accidents only; a forged cursor gives no access that a valid one does not.
//
// The cursor of a watch that reads one partition has only that one, under the number 0. The key or prefix says which it is.
const (
	formatOfPrefix = 1
	formatOfKey    = 2
)

// maxCursorBytes is the maximum length of a cursor: a cluster has at most 4,096 partitions.
const maxCursorBytes = (4096*binary.MaxVarintLen64 + 64) * 4 / 3

// cursorCodec encodes and decodes the cursors of one cluster, and one prefix or key.
type cursorCodec struct {
	format          byte
	cluster, prefix uint32
}

func newCursorCodec(clusterID string, prefix []byte, exact bool) cursorCodec {
	c := cursorCodec{format: formatOfPrefix, cluster: hash([]byte(clusterID)), prefix: hash(prefix)}
	if exact {
		c.format = formatOfKey
	}
	return c
}

func hash(b []byte) uint32 {
	h := fnv.New64a()
	h.Write(b)
	sum := h.Sum64()
	return uint32(sum ^ sum>>32)
}

func (c cursorCodec) encode(p *position) string {
	b := make([]byte, 0, 24+5*len(p.through))
	b = append(b, c.format)
	b = binary.BigEndian.AppendUint32(b, c.cluster)
	b = binary.BigEndian.AppendUint32(b, c.prefix)
	b = binary.AppendUvarint(b, uint64(len(p.through)))
	for _, index := range p.through {
		b = binary.AppendUvarint(b, index)
	}
	for _, entry := range p.partial {
		b = binary.AppendUvarint(b, uint64(entry.partition-p.first))
		b = binary.AppendUvarint(b, uint64(entry.passed))
	}
	b = binary.BigEndian.AppendUint32(b, codec.Checksum(b))
	return base64.RawURLEncoding.EncodeToString(b)
}

// decode returns ErrTooOld for a cursor of another cluster, which this one may have replaced, and ErrBadCursor for everything else that
// encode does not return for this cluster and prefix. With single it also accepts a cursor of one partition.
func (c cursorCodec) decode(text string, partitions int, single bool) (position, error) {
	if c.foreign(text) {
		return position{}, ErrTooOld
	}
	p, ok := c.parse(text, partitions)
	if !ok && single {
		p, ok = c.parse(text, 1)
	}
	if !ok || c.encode(&p) != text { // not the canonical encoding
		return position{}, ErrBadCursor
	}
	return p, nil
}

// unwrap returns the bytes before the checksum, nil if text is no cursor.
func (c cursorCodec) unwrap(text string) []byte {
	if len(text) > maxCursorBytes {
		return nil
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) < 1+4+4+4 {
		return nil
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if codec.Checksum(body) != sum || body[0] != c.format {
		return nil
	}
	return body
}

// foreign reports whether text is a cursor of another cluster for this prefix.
func (c cursorCodec) foreign(text string) bool {
	body := c.unwrap(text)
	return body != nil && binary.BigEndian.Uint32(body[1:]) != c.cluster && binary.BigEndian.Uint32(body[5:]) == c.prefix
}

func (c cursorCodec) parse(text string, partitions int) (position, bool) {
	body := c.unwrap(text)
	if body == nil || binary.BigEndian.Uint32(body[1:]) != c.cluster || binary.BigEndian.Uint32(body[5:]) != c.prefix {
		return position{}, false
	}
	d := codec.Decoder{Rest: body[9:]}
	if d.Uvarint() != uint64(partitions) || d.Err != nil {
		return position{}, false
	}
	p := position{through: make([]uint64, partitions)}
	for i := range p.through {
		p.through[i] = d.Uvarint()
	}
	for len(d.Rest) > 0 {
		if !p.decodePartial(&d) {
			return p, false
		}
	}
	return p, d.Err == nil
}

// decodePartial decodes a partial entry.
func (p *position) decodePartial(d *codec.Decoder) bool {
	partition, passed := d.Uvarint(), d.Uvarint()
	ordered := len(p.partial) == 0 || uint64(p.partial[len(p.partial)-1].partition) < partition
	if d.Err != nil || !ordered || partition >= uint64(len(p.through)) || passed == 0 || passed > 1<<32-1 {
		return false
	}
	p.partial = append(p.partial, partialEntry{partition: ring.PartitionID(partition), passed: uint32(passed)})
	return true
}
