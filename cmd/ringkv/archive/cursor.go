package archive

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/internal/codec"
)

// cursorVersion is the first byte of an encoded cursor. Consumers store cursors, so every later build must read this version.
const cursorVersion = 1

// cursor names the file of a restore point. The number is not enough: after a rollback, a new archive has the same cluster id and
// overlapping numbers.
type cursor struct {
	cluster string
	file    File   // only Number and Time, which find it in a listing
	id      uint64 // from the file's header
	prefix  uint64 // a hash
}

func (f *feed) cursorAt(p point) cursor {
	hash := sha256.Sum256([]byte(f.Prefix))
	return cursor{f.archive.label.Cluster, File{Number: p.Number, Time: p.Time}, p.id, binary.BigEndian.Uint64(hash[:])}
}

// String encodes the cursor. A checksum tells a garbled cursor from one whose file is gone.
func (c cursor) String() string {
	b := codec.AppendBytes([]byte{cursorVersion}, []byte(c.cluster))
	b = codec.AppendUvarints(b, c.file.Number, uint64(c.file.Time.UnixMilli()), c.id, c.prefix)
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, codec.Checksum(b)))
}

// parseCursor decodes what String wrote. Errors: ErrBadCursor.
func parseCursor(text string) (c cursor, err error) {
	b, _ := base64.RawURLEncoding.DecodeString(text) // the comparison below finds every defect
	d := codec.NewDecoder(b)
	d.Byte()
	c.cluster = string(d.Bytes())
	c.file.Number = d.Uvarint()
	c.file.Time = time.UnixMilli(int64(d.Uvarint())).UTC()
	c.id = d.Uvarint()
	c.prefix = d.Uvarint()
	if c.String() != text {
		return cursor{}, fmt.Errorf(`%w: it is incomplete, or not from "ringkv archive changes". Give the cursor of a commit line`, ErrBadCursor)
	}
	return c, nil
}
