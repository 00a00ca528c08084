package layout

import (
	"encoding/binary"
	"errors"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// The flags of a stored item. They are on disk: append only.
const (
	itemExpires = 1 << iota
	itemContentType
	itemChunked  // the value is in BucketItemChunk, and the item has its length
	itemPunctual // since level 12
	itemFlags    = itemExpires | itemContentType | itemChunked | itemPunctual
)

// Item is the record of a key. Inline and ContentType alias the stored bytes.
type Item struct {
	Version     command.Version
	ExpiresAt   command.Millis
	ContentType []byte
	Punctual    bool   // a transaction that comes at ExpiresAt or later lets the key expire
	Chunked     bool   // the value is stored in chunks
	Length      uint64 // length of the value
	Inline      []byte // the value, unless it is chunked
	Stale       uint32 // of an absent key: how many records its expired predecessor still occupies

	// Protection is command.ProtectionOf the content type. An item that lacks its content type has it too.
	Protection command.OpFailure
}

// Exists reports whether the key is present.
func (r *Item) Exists() bool { return r.Version != 0 }

// TTL returns the time until the key expires, at least 1, or 0 if it does not expire.
func (r *Item) TTL(clock command.Millis) command.Millis {
	switch {
	case r.ExpiresAt == 0:
		return 0
	case r.ExpiresAt <= clock:
		return 1
	}
	return r.ExpiresAt - clock
}

// IsChunked reports whether a value of this length is stored in chunks.
func IsChunked(length uint64) bool { return length+ItemHeadMax > engine.MaxValueBytes }

// ChunkCount returns the number of chunks that the value is stored in, 0 if it is stored with the item.
func (r *Item) ChunkCount() uint32 {
	if !r.Chunked {
		return 0
	}
	return ChunkCount(r.Length)
}

// DecodeItem decodes what AppendItem wrote.
func DecodeItem(b []byte) (Item, error) {
	d := codec.NewDecoder(b)
	flags := d.Flags(itemFlags)
	r := Item{Version: command.Version(d.Uvarint()), Chunked: flags&itemChunked != 0}
	if flags&itemExpires != 0 {
		r.ExpiresAt, r.Punctual = command.Millis(d.Uvarint()), flags&itemPunctual != 0
	}
	if flags&itemContentType != 0 {
		r.ContentType = d.Bytes()
		r.Protection = command.ProtectionOf(r.ContentType)
	}
	if r.Chunked {
		r.Length = d.Uvarint()
	} else {
		r.Length, r.Inline = uint64(len(d.Rest)), d.Rest
		d.Rest = nil
	}
	if err := d.Finish(); err != nil || r.Version == 0 {
		return Item{}, engine.Corruptf("item record: %v", err)
	}
	return r, nil
}

// DecodeItemHead decodes an item without its content type and value, from the first engine.HeadBytes of its record or more. ok is
// false if the whole record is needed: for the length of a chunked value, or because the key may be protected.
func DecodeItemHead(head []byte, omitted int) (r Item, ok bool) {
	d := codec.NewDecoder(head)
	flags := d.Flags(itemFlags)
	r.Version = command.Version(d.Uvarint())
	if flags&itemExpires != 0 {
		r.ExpiresAt, r.Punctual = command.Millis(d.Uvarint()), flags&itemPunctual != 0
	}
	contentType := uint64(0)
	if flags&itemContentType != 0 {
		contentType = d.Uvarint()
	}
	if keyformat.MayBeProtected(d.Rest, int(contentType)) {
		return Item{}, false
	}
	rest := uint64(len(d.Rest) + omitted)
	d.Rest = nil
	if d.Finish() != nil || r.Version == 0 || flags&itemChunked != 0 || contentType > rest {
		return Item{}, false
	}
	r.Length = rest - contentType
	return r, true
}

// AppendItem appends the encoding of r, with the value unless that is chunked.
func AppendItem(dst []byte, r *Item) []byte {
	var flags byte
	if r.ExpiresAt != 0 {
		flags |= itemExpires | codec.BoolByte(r.Punctual)*itemPunctual
	}
	if len(r.ContentType) > 0 {
		flags |= itemContentType
	}
	if r.Chunked {
		flags |= itemChunked
	}
	dst = binary.AppendUvarint(append(dst, flags), uint64(r.Version))
	if r.ExpiresAt != 0 {
		dst = binary.AppendUvarint(dst, uint64(r.ExpiresAt))
	}
	if len(r.ContentType) > 0 {
		dst = codec.AppendBytes(dst, r.ContentType)
	}
	if r.Chunked {
		return binary.AppendUvarint(dst, r.Length)
	}
	return append(dst, r.Inline...)
}

// Upper bounds of the length of an item without its value.
const (
	ItemFixedMax = 64 // without the content type
	ItemHeadMax  = ItemFixedMax + command.MaxContentTypeBytes
)

// Value returns a copy of the key's value.
func (r *Item) Value(from engine.Reader, id ring.PartitionID, key []byte) ([]byte, error) {
	if !r.Chunked {
		return append(make([]byte, 0, len(r.Inline)), r.Inline...), nil
	}
	if r.Length > command.MaxValueBytes {
		return nil, engine.Corruptf("value of %d bytes", r.Length)
	}
	return ReadChunks(from, func(chunk uint32) []byte { return ItemChunkKey(id, key, chunk) }, r.Length)
}

// Missing turns ErrNotFound into ErrCorrupt, for a read that follows a reference in another record.
func Missing(err error, id ring.PartitionID, key []byte) error {
	if errors.Is(err, engine.ErrNotFound) {
		return engine.Corruptf("partition %d key %q: a record that another one refers to is missing", id, key)
	}
	return err
}
