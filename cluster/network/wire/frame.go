package wire

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/ringkv/ringkv/internal/codec"
)

const (
	// FrameHeader is the size of a frame's header, in bytes.
	FrameHeader = 8
	// MaxFrame is the largest payload of a frame, in bytes.
	MaxFrame = 32 << 20

	// readStep limits the first allocation for a frame, in bytes.
	readStep = 1 << 20
)

// BeginFrame appends an empty frame header. The caller appends envelopes, then calls SealFrame.
func BeginFrame(dst []byte) []byte {
	return append(dst, make([]byte, FrameHeader)...)
}

// SealFrame sets the header of a frame, which must be the whole slice. The payload must not exceed MaxFrame.
func SealFrame(frame []byte) {
	payload := frame[FrameHeader:]
	binary.LittleEndian.PutUint32(frame, uint32(len(payload)))
	binary.LittleEndian.PutUint32(frame[4:], codec.Checksum(payload))
}

// ReadFrame reads one frame and returns its payload. The payload is in buf if that is large enough, else in a new buffer.
//
// Errors: io.EOF if r ended before the frame, io.ErrUnexpectedEOF if it ended within the frame, ErrTooLarge, ErrChecksum, and
// errors of r.
func ReadFrame(r io.Reader, buf []byte) ([]byte, error) {
	var header [FrameHeader]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(header[:])
	if n > MaxFrame {
		return nil, fmt.Errorf("%d bytes: %w", n, ErrTooLarge)
	}
	payload, err := readPayload(r, buf, int(n))
	if err != nil {
		return nil, err
	}
	if codec.Checksum(payload) != binary.LittleEndian.Uint32(header[4:]) {
		return nil, ErrChecksum
	}
	return payload, nil
}

// readPayload reads n bytes. It grows the buffer as bytes arrive, so that a header alone does not allocate MaxFrame bytes.
func readPayload(r io.Reader, buf []byte, n int) ([]byte, error) {
	if n > cap(buf) {
		buf = make([]byte, min(n, readStep))
	}
	buf = buf[:min(n, cap(buf))]
	for read := 0; ; {
		m, err := io.ReadFull(r, buf[read:])
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return nil, err
		}
		read += m
		if read == n {
			return buf, nil
		}
		grown := make([]byte, min(n, 4*read))
		copy(grown, buf)
		buf = grown
	}
}
