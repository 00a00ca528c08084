package server

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"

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
	cursorSnapshot
	cursorFiltered // the ID of the filter comes before the checksum
)

// cursor is the position and the query of a listing. Its text is base64url without padding of
//
//	version u8, flags u8, prefix, start, end, position (each: uvarint length, bytes), delimiter likewise if there is one,
//	the ID of the filter as a uvarint if there is one, CRC32C u32 big-endian of all before
//
// The checksum detects accidental changes. Forgery is harmless: a cursor gives access to nothing that a query could
// not list.
type cursor struct {
	prefix, start, end string // as the client sent them; "" if absent
	delimiter          string
	keysOnly, reverse  bool
	snapshot           bool
	filter             uint32 // see totals.Plan.FilterID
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
	if c.snapshot {
		b[1] |= cursorSnapshot
	}
	parts := []string{c.prefix, c.start, c.end, string(c.position)}
	if c.delimiter != "" {
		b[1] |= cursorFolds
		parts = append(parts, c.delimiter)
	}
	for _, part := range parts {
		b = codec.AppendBytes(b, []byte(part))
	}
	return sealCursor(b, c.filter)
}

// sealCursor ends the cursor of a listing or a query, whose second byte has the flags.
func sealCursor(b []byte, filter uint32) string {
	if filter != 0 {
		b[1] |= cursorFiltered
		b = binary.AppendUvarint(b, uint64(filter))
	}
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, codec.Checksum(b)))
}

// nextFilterID decodes what sealCursor has added before the checksum.
func nextFilterID(d *codec.Decoder, flags byte) uint32 {
	if flags&cursorFiltered == 0 {
		return 0
	}
	return d.Uint32()
}

// decodeCursor accepts only the output of encode. Error: errBadCursor.
func decodeCursor(text string) (*cursor, error) {
	if len(text) > maxCursorBytes {
		return nil, errBadCursor
	}
	b, _ := base64.RawURLEncoding.DecodeString(text)
	d := codec.NewDecoder(b)
	_, flags := d.Byte(), d.Byte()
	c := &cursor{keysOnly: flags&cursorKeysOnly != 0, reverse: flags&cursorReverse != 0, snapshot: flags&cursorSnapshot != 0}
	c.prefix, c.start, c.end, c.position = string(d.Bytes()), string(d.Bytes()), string(d.Bytes()), d.Bytes()
	if flags&cursorFolds != 0 {
		c.delimiter = string(d.Bytes())
	}
	c.filter = nextFilterID(&d, flags)
	if c.encode() != text { // finds every error above, and a wrong version, flag, checksum or length
		return nil, errBadCursor
	}
	return c, nil
}

var errBadCursor = errors.New("is not a valid cursor")

func (c *cursor) consistency() api.Consistency {
	if c.snapshot {
		return api.Snapshot
	}
	return api.Linearizable
}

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
