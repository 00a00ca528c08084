// Package codec decodes what nodes keep on disk and send to each other: mostly varints, and byte strings with their length before
// them.
//
// Each value has exactly one encoding: a varint that is longer than necessary is an error. A Decoder never panics and never reads
// beyond its input.
package codec

import (
	"encoding/binary"
	"errors"
	"math"
)

var (
	errShort    = errors.New("truncated")
	errVarint   = errors.New("varint is not minimal or over 64 bits")
	errRange    = errors.New("number out of range")
	errTrailing = errors.New("trailing bytes")
	errFlags    = errors.New("unknown flag")
)

// Errors that decoders of other packages pass to Fail.
var (
	ErrFormat = errors.New("unknown format")
	ErrEnum   = errors.New("unknown number in an enumeration")
	ErrEmpty  = errors.New("empty value, which must be omitted")
)

// Decoder reads an encoding from its beginning. After the first error Rest is empty and every method returns zero, so callers
// read all fields and then check Finish.
type Decoder struct {
	Rest []byte // input that is not read yet
	Err  error  // the first error
}

// NewDecoder returns a Decoder of b.
func NewDecoder(b []byte) Decoder { return Decoder{Rest: b} }

// Fail records err, unless there was an error before, and drops the rest of the input.
func (d *Decoder) Fail(err error) {
	if d.Err == nil {
		d.Err = err
	}
	d.Rest = nil
}

// Finish returns the first error. Unread input is an error.
func (d *Decoder) Finish() error {
	if d.Err == nil && len(d.Rest) > 0 {
		d.Err = errTrailing
	}
	return d.Err
}

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if len(d.Rest) == 0 {
		d.Fail(errShort)
		return 0
	}
	c := d.Rest[0]
	d.Rest = d.Rest[1:]
	return c
}

// Enum reads one byte, which may be at most last.
func (d *Decoder) Enum(last byte) byte {
	c := d.Byte()
	if c > last {
		d.Fail(errRange)
		return 0
	}
	return c
}

// Bool reads a byte written by BoolByte.
func (d *Decoder) Bool() bool { return d.Enum(1) == 1 }

// Flags reads one byte, which may have only the bits in known.
func (d *Decoder) Flags(known byte) byte {
	f := d.Byte()
	if f&^known != 0 {
		d.Fail(errFlags)
	}
	return f
}

// Uint64 reads a big-endian number of eight bytes.
func (d *Decoder) Uint64() uint64 {
	if len(d.Rest) < 8 {
		d.Fail(errShort)
		return 0
	}
	v := binary.BigEndian.Uint64(d.Rest)
	d.Rest = d.Rest[8:]
	return v
}

// Uvarint reads a varint.
func (d *Decoder) Uvarint() uint64 {
	if len(d.Rest) > 0 && d.Rest[0] < 0x80 { // most numbers take one byte
		v := uint64(d.Rest[0])
		d.Rest = d.Rest[1:]
		return v
	}
	v, n := binary.Uvarint(d.Rest)
	switch {
	case n == 0:
		d.Fail(errShort)
		return 0
	case n < 0, d.Rest[n-1] == 0:
		d.Fail(errVarint)
		return 0
	}
	d.Rest = d.Rest[n:]
	return v
}

// Uint32 reads a varint of at most 32 bits.
func (d *Decoder) Uint32() uint32 { return uint32(d.UpTo(math.MaxUint32)) }

// UpTo reads a varint, which may be at most limit.
func (d *Decoder) UpTo(limit uint64) uint64 {
	v := d.Uvarint()
	if v > limit {
		d.Fail(errRange)
		return 0
	}
	return v
}

// Count reads the number of elements that follow. minBytes is the length of the shortest element. A count that the input is too
// short for is an error, so callers can allocate memory for that many elements.
func (d *Decoder) Count(minBytes int) int {
	n := d.Uvarint()
	if n > uint64(len(d.Rest)/minBytes) {
		d.Fail(errShort)
		return 0
	}
	return int(n)
}

// Next reads n bytes. The result aliases the input and has no spare capacity.
func (d *Decoder) Next(n int) []byte {
	if n > len(d.Rest) {
		d.Fail(errShort)
		return nil
	}
	v := d.Rest[:n:n]
	d.Rest = d.Rest[n:]
	return v
}

// Bytes reads a byte string written by AppendBytes. The result aliases the input and has no spare capacity.
func (d *Decoder) Bytes() []byte {
	return d.Next(int(min(d.Uvarint(), math.MaxInt)))
}

// NonEmpty reads a byte string that must not be empty, since an empty one is omitted.
func (d *Decoder) NonEmpty() []byte {
	v := d.Bytes()
	if len(v) == 0 {
		d.Fail(ErrEmpty)
	}
	return v
}

// Fixed reads len(dst) bytes into dst.
func (d *Decoder) Fixed(dst []byte) { copy(dst, d.Next(len(dst))) }

// AppendBytes appends the length of v as a varint, and v.
func AppendBytes(dst, v []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(v))), v...)
}

// AppendUvarints appends each of vs as a varint.
func AppendUvarints(dst []byte, vs ...uint64) []byte {
	for _, v := range vs {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

// BoolByte returns 1 for true and 0 for false.
func BoolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// Resize returns a slice of n elements with arbitrary values. It reuses the memory of s if that is large enough.
func Resize[T any](s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	return make([]T, n)
}

// PrefixEnd returns the lowest byte string above all that begin with prefix, or nil if there is none. The result owns its memory.
func PrefixEnd(prefix []byte) []byte {
	for n := len(prefix); n > 0; n-- {
		if last := prefix[n-1]; last != 0xff {
			return append(prefix[:n-1:n-1], last+1)
		}
	}
	return nil
}
