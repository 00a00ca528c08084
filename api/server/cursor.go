package server

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage"
)

// cursorVersion is the first byte of a cursor. Every new layout gets a new number.
const cursorVersion = 1

// The flags in the second byte of a cursor.
const (
	cursorKeysOnly = 1 << iota
	cursorReverse
	cursorFolds // a delimiter follows the position
)

// cursor is the position and the query of a listing. Its text is base64url without padding of
//
//	version u8, flags u8, prefix, start, end, position (each: uvarint length, bytes), delimiter likewise if there is one, CRC32C u32 big-endian of all before
//
// The checksum detects accidental changes. Forgery is harmless: a cursor gives access to nothing that a query could
// not list.
type cursor struct {
	prefix, start, end string // as the client sent them; "" if absent
	delimiter          string
	keysOnly, reverse  bool
	position           []byte // first key of the next page, or a lower string; with reverse: a string above the next page
}

// maxCursorBytes is the length limit for a cursor: five keys, and 16 bytes for the rest, in base64.
const maxCursorBytes = (5*(api.MaxKeyBytes+8) + 16) * 4 / 3

func (c *cursor) encode() string {
	b := []byte{cursorVersion, 0}
	if c.keysOnly {
		b[1] = cursorKeysOnly
	}
	if c.reverse {
		b[1] |= cursorReverse
	}
	parts := []string{c.prefix, c.start, c.end, string(c.position)}
	if c.delimiter != "" {
		b[1] |= cursorFolds
		parts = append(parts, c.delimiter)
	}
	for _, part := range parts {
		b = binary.AppendUvarint(b, uint64(len(part)))
		b = append(b, part...)
	}
	b = binary.BigEndian.AppendUint32(b, codec.Checksum(b))
	return base64.RawURLEncoding.EncodeToString(b)
}

// decodeCursor accepts only the output of encode. Errors: *api.InvalidError.
func decodeCursor(text string) (*cursor, error) {
	if len(text) > maxCursorBytes {
		return nil, errBadCursor
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) < 2+4 {
		return nil, errBadCursor
	}
	body := b[:len(b)-4]
	c := &cursor{keysOnly: body[1]&cursorKeysOnly != 0, reverse: body[1]&cursorReverse != 0}
	parts, count := [5]string{}, 4
	if body[1]&cursorFolds != 0 {
		count = 5
	}
	rest := body[2:]
	for i := range count {
		length, n := binary.Uvarint(rest)
		if n <= 0 || length > uint64(len(rest)-n) {
			return nil, errBadCursor
		}
		parts[i], rest = string(rest[n:n+int(length)]), rest[n+int(length):]
	}
	c.prefix, c.start, c.end, c.position = parts[0], parts[1], parts[2], []byte(parts[3])
	c.delimiter = parts[4]
	if c.encode() != text {
		return nil, errBadCursor // a wrong checksum, version or flag, trailing bytes, or another encoding of the same cursor
	}
	return c, nil
}

var errBadCursor = invalidParam(api.QueryCursor, "is not a valid cursor")

// bounds returns the range of keys [low, high) that is left to list; high is nil if there is no upper bound.
func (c *cursor) bounds() (low, high []byte) {
	low, high = []byte(c.prefix), prefixEnd(c.prefix)
	if c.start > c.prefix {
		low = []byte(c.start)
	}
	if c.end != "" && (high == nil || c.end < string(high)) {
		high = []byte(c.end)
	}
	switch {
	case c.reverse:
		if len(c.position) > 0 && (high == nil || bytes.Compare(c.position, high) < 0) {
			high = c.position
		}
	case bytes.Compare(c.position, low) > 0:
		low = c.position
	}
	return low, high
}

// prefixEnd returns the lowest string above all strings with this prefix, nil if there is none.
func prefixEnd(prefix string) []byte { return storage.PastFolder([]byte(prefix), false) }
