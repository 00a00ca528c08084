// Package wire defines the encoding of everything that nodes send on streams. It does no I/O except ReadFrame, and does not know
// connections (package transport) or the meaning of requests (packages router and keys).
//
//	frame:    length of the payload u32, CRC-32C of the payload u32, payload: envelopes, one after another
//	envelope: Kind u8, length of the body u32, body
//
// Integers are little-endian if a width is given, else shortest-form unsigned varints. Byte strings follow their length, except at the
// end of an envelope. Protobuf would be slower and allocate more (BenchmarkRaft).
//
// Every value has exactly one encoding, and decoders accept nothing else. No input makes a decoder panic, or allocate more than a
// constant times the input's length. A frame header costs at most 1 MiB. Decoded byte slices alias the input, so its buffer must not be
// reused while they are in use.
package wire

import "errors"

// ErrMalformed is returned for input that this package does not write. The connection must be closed.
var ErrMalformed = errors.New("wire: malformed")

// ErrChecksum is returned when a frame's payload does not match its checksum.
var ErrChecksum = errors.New("wire: checksum mismatch")

// ErrTooLarge is returned when a frame's length exceeds MaxFrame.
var ErrTooLarge = errors.New("wire: frame too large")
