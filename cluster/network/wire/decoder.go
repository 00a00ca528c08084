package wire

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
)

// decoder adds the encodings of this package to codec.Decoder. Every error is reported as ErrMalformed.
type decoder struct{ codec.Decoder }

func newDecoder(b []byte) decoder { return decoder{codec.Decoder{Rest: b}} }

func (d *decoder) fail() { d.Fail(ErrMalformed) }

func (d *decoder) u16() uint16 {
	b := d.Next(2)
	if b == nil {
		return 0
	}
	return binary.LittleEndian.Uint16(b)
}

// optional reads a number into v and returns v, or returns nil if the number is not present.
func (d *decoder) optional(present bool, v *uint64) *uint64 {
	if !present {
		return nil
	}
	*v = d.Uvarint()
	return v
}

// optionalBool stores value in v and returns v, or returns nil if the field is not present. It fails if value is true for a field
// that is not present.
func (d *decoder) optionalBool(present, value bool, v *bool) *bool {
	if !present {
		if value {
			d.fail()
		}
		return nil
	}
	*v = value
	return v
}

func (d *decoder) uvarints() []uint64 {
	n := d.Count(1)
	if n == 0 {
		return nil
	}
	list := make([]uint64, n)
	for i := range list {
		list[i] = d.Uvarint()
	}
	return list
}

// finish returns ErrMalformed if decoding failed or input is left.
func (d *decoder) finish() error {
	if d.Finish() != nil {
		return ErrMalformed
	}
	return nil
}
