package change

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/command"
)

// History is a part of a partition's changes: all from the requested index up to Through.
type History struct {
	Changes []Change // of whole entries, in order
	Through uint64
}

// The flags of a change between nodes. Append only.
const (
	wireLast = 1 << iota
	wireValue
	wireTxn
	wireTTL
	wireFlags = 1<<iota - 1
)

// AppendHistory appends the encoding of h: Through, the number of changes, and the changes.
func AppendHistory(dst []byte, h *History) []byte {
	dst = codec.AppendUvarints(dst, h.Through, uint64(len(h.Changes)))
	for i := range h.Changes {
		dst = appendChange(dst, &h.Changes[i])
	}
	return dst
}

func appendChange(dst []byte, c *Change) []byte {
	flags := codec.BoolByte(c.Last)*wireLast | codec.BoolByte(c.Value != nil)*wireValue | codec.BoolByte(!c.Txn.IsZero())*wireTxn |
		codec.BoolByte(c.TTL != 0)*wireTTL
	dst = codec.AppendUvarints(append(dst, byte(c.Kind), flags), c.Index, uint64(c.Number), uint64(c.Version))
	dst = codec.AppendBytes(dst, c.Key)
	if c.Value != nil {
		dst = codec.AppendBytes(dst, c.Value)
	}
	if !c.Txn.IsZero() {
		dst = binary.AppendUvarint(command.AppendTxnID(dst, c.Txn), uint64(c.Primary))
	}
	if c.TTL != 0 {
		dst = binary.AppendUvarint(dst, uint64(c.TTL))
	}
	return dst
}

// DecodeHistory decodes what AppendHistory wrote; anything else is command.ErrMalformed. Keys and values alias b.
func DecodeHistory(b []byte) (History, error) {
	d := command.NewDecoder(b)
	h := History{Through: d.Uvarint()}
	if n := d.Count(1); n > 0 {
		h.Changes = make([]Change, n)
	}
	for i := range h.Changes {
		decodeChange(&d, &h.Changes[i])
	}
	if err := d.Finish(); err != nil {
		return History{}, command.Malformed("history", err)
	}
	return h, nil
}

func decodeChange(d *command.Decoder, c *Change) {
	c.Kind = Kind(d.Byte())
	if c.Kind < Put || c.Kind > Expire {
		d.Fail(codec.ErrEnum)
	}
	flags := d.Flags(wireFlags)
	c.Last = flags&wireLast != 0
	c.Index, c.Number, c.Version = d.Uvarint(), d.Uint32(), command.Version(d.Uvarint())
	c.Key = d.Bytes()
	if flags&wireValue != 0 {
		c.Value = d.Bytes()
	}
	if flags&wireTxn != 0 {
		c.Txn = d.TxnID()
		c.Primary = d.Partition()
		if c.Txn.IsZero() {
			d.Fail(codec.ErrEmpty)
		}
	}
	if flags&wireTTL != 0 {
		if c.TTL = command.Millis(d.Uvarint()); c.TTL == 0 {
			d.Fail(codec.ErrEmpty)
		}
	}
}
