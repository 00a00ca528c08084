package change

import (
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Batch.Data is a sequence of entries. An entry is a header and its changes, each with tag, version, key and, for tagPut,
// value. Integers are uvarints; keys and values have a length prefix. The numbers are on disk: append only.
const (
	tagPut          = 1 // with the value
	tagDelete       = 2
	tagExpire       = 3
	tagPutElsewhere = 4  // a put without its value, which is too long
	tagTTL          = 5  // the TTL in ms of the put that follows; since feature level 2
	tagEntry        = 16 // header: index minus Batch.From
	tagTxnEntry     = 17 // the same, then node, incarnation, seq and primary of the transaction
)

// Decode returns the changes of the entries after an index, in order. They alias b.Data. It returns command.ErrMalformed for
// anything that a Recorder does not write.
func Decode(c Batch, after uint64) ([]Change, error) {
	d := batchDecoder{Decoder: command.NewDecoder(c.Data), from: c.From, index: c.From}
	var out []Change
	for len(d.Rest) > 0 {
		ch, ok := d.next(c.Through)
		if !ok || ch.Index <= after {
			continue
		}
		if n := len(out); n > 0 {
			out[n-1].Last = out[n-1].Index != ch.Index
		}
		out = append(out, ch)
	}
	if err := d.finish(); err != nil {
		return nil, err
	}
	if n := len(out); n > 0 {
		out[n-1].Last = true
	}
	return out, nil
}

// AppendKeys appends the keys of all changes to dst, at a fraction of the cost of Decode. They alias c.Data. Errors: as Decode.
func AppendKeys(dst [][]byte, c Batch) ([][]byte, error) {
	d := batchDecoder{Decoder: command.NewDecoder(c.Data), from: c.From, index: c.From}
	for len(d.Rest) > 0 {
		if ch, ok := d.next(c.Through); ok {
			dst = append(dst, ch.Key)
		}
	}
	return dst, d.finish()
}

type batchDecoder struct {
	command.Decoder
	from, index uint64
	number      uint32
	empty       bool
	txn         command.TxnID
	primary     ring.PartitionID
}

func (d *batchDecoder) finish() error {
	if d.empty { // a head without a change
		d.Fail(codec.ErrEmpty)
	}
	if err := d.Finish(); err != nil {
		return command.Malformed("changes", err)
	}
	return nil
}

// next reads a header or a change. It returns false for a header.
func (d *batchDecoder) next(through uint64) (Change, bool) {
	tag := d.Byte()
	if tag == tagEntry || tag == tagTxnEntry {
		d.head(tag, through)
		return Change{}, false
	}
	var ttl command.Millis
	if tag == tagTTL {
		ttl, tag = command.Millis(d.Uvarint()), d.Byte()
		if ttl == 0 || tag != tagPut && tag != tagPutElsewhere {
			d.Fail(codec.ErrEnum)
		}
	}
	c := Change{
		TTL:   ttl,
		Index: d.index, Number: d.number, Version: command.Version(d.Uvarint()), Key: d.Bytes(), Txn: d.txn, Primary: d.primary,
	}
	switch tag {
	case tagPut:
		c.Kind, c.Value = Put, d.Bytes()
	case tagPutElsewhere:
		c.Kind = Put
	case tagDelete:
		c.Kind = Delete
	case tagExpire:
		c.Kind, c.Txn, c.Primary = Expire, command.TxnID{}, 0
	default:
		d.Fail(codec.ErrEnum)
	}
	if d.index == d.from { // no head yet
		d.Fail(codec.ErrEnum)
	}
	d.number++
	d.empty = false
	return c, d.Err == nil
}

func (d *batchDecoder) head(tag byte, through uint64) {
	index := d.from + d.Uvarint()
	if d.empty || index <= d.index || index > through {
		d.Fail(codec.ErrEmpty)
	}
	d.index, d.number, d.empty = index, 0, true
	d.txn, d.primary = command.TxnID{}, 0
	if tag == tagTxnEntry {
		d.txn = d.TxnID()
		d.primary = d.Partition()
		if d.txn.IsZero() {
			d.Fail(codec.ErrEmpty)
		}
	}
}
