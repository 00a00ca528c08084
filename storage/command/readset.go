package command

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
)

// ReadItem is the value and version of a key.
type ReadItem struct {
	Version Version // 0 if the key is absent
	Value   []byte
	// The details.
	ContentType []byte
	ExpiresAt   Millis // on the partition clock; 0 means never
}

// PartKeys are the keys that a read asks one partition for.
type PartKeys struct {
	Partition ring.PartitionID
	Keys      [][]byte
}

// ReadSet has the contents of some keys of one partition at one moment.
type ReadSet struct {
	Items         []ReadItem // in the order of the requested keys
	FencingTokens []Version  // in the order of the requested leases; 0 if the lease is free

	// Revision is the newest version of the partition. If it is the same in two ReadSets, keys may still have changed: a commit
	// uses the version that was reserved at its vote. Compare the versions of the keys.
	Revision Version
	// LastRemoval is the version of all absent keys (R10). A key that is absent in two ReadSets with the same LastRemoval was
	// absent all the time between them.
	LastRemoval Version

	// Detailed says that the set has Clock, and its items their details.
	Detailed bool
	Clock    Millis // of the partition
}

// detailsFollow begins the details of an encoded ReadSet, which are at its end.
const detailsFollow = 1

// AppendReadSet appends the encoding of s.
func AppendReadSet(dst []byte, s *ReadSet) []byte {
	dst = binary.AppendUvarint(dst, uint64(s.Revision))
	dst = binary.AppendUvarint(dst, uint64(s.LastRemoval))
	dst = binary.AppendUvarint(dst, uint64(len(s.Items)))
	for i := range s.Items {
		dst = binary.AppendUvarint(dst, uint64(s.Items[i].Version))
		if s.Items[i].Version != 0 {
			dst = codec.AppendBytes(dst, s.Items[i].Value)
		}
	}
	dst = binary.AppendUvarint(dst, uint64(len(s.FencingTokens)))
	for _, t := range s.FencingTokens {
		dst = binary.AppendUvarint(dst, uint64(t))
	}
	if s.Detailed {
		dst = s.appendDetails(dst)
	}
	return dst
}

func (s *ReadSet) appendDetails(dst []byte) []byte {
	dst = binary.AppendUvarint(append(dst, detailsFollow), uint64(s.Clock))
	for i := range s.Items {
		if it := &s.Items[i]; it.Version != 0 {
			dst = codec.AppendBytes(binary.AppendUvarint(dst, uint64(it.ExpiresAt)), it.ContentType)
		}
	}
	return dst
}

func (d *Decoder) details(s *ReadSet) {
	if d.Byte() != detailsFollow {
		d.Fail(codec.ErrEnum)
	}
	s.Detailed, s.Clock = true, Millis(d.Uvarint())
	for i := range s.Items {
		if it := &s.Items[i]; it.Version != 0 {
			it.ExpiresAt, it.ContentType = Millis(d.Uvarint()), d.Bytes()
		}
	}
}

// DecodeReadSet decodes what AppendReadSet wrote; anything else is ErrMalformed. Values alias b.
func DecodeReadSet(b []byte) (ReadSet, error) {
	d := NewDecoder(b)
	s := ReadSet{Revision: Version(d.Uvarint()), LastRemoval: Version(d.Uvarint())}
	if n := d.items(); n > 0 {
		s.Items = make([]ReadItem, n)
	}
	for i := range s.Items {
		if s.Items[i].Version = Version(d.Uvarint()); s.Items[i].Version != 0 {
			s.Items[i].Value = d.Bytes()
		}
	}
	if n := d.items(); n > 0 {
		s.FencingTokens = make([]Version, n)
	}
	for i := range s.FencingTokens {
		s.FencingTokens[i] = Version(d.Uvarint())
	}
	if len(d.Rest) > 0 {
		d.details(&s)
	}
	if err := d.Finish(); err != nil {
		return ReadSet{}, Malformed("read set", err)
	}
	return s, nil
}
