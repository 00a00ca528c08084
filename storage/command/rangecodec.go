package command

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
)

// A range follows its prefix: start, end, and then min and max of a count, the limit and KeysOnly of a list, or the limit of a
// delete. The layout is on disk, since level 7.

func appendBounds(dst []byte, r *Range) []byte {
	return codec.AppendBytes(codec.AppendBytes(dst, r.Start), r.End)
}

func (d *Decoder) rangeBounds() *Range {
	r := new(Range)
	if start := d.Bytes(); len(start) > 0 {
		r.Start = start
	}
	if end := d.Bytes(); len(end) > 0 {
		r.End = end
	}
	return r
}

func appendCount(dst []byte, r *Range) []byte {
	return codec.AppendUvarints(appendBounds(dst, r), uint64(r.Min), uint64(r.Max))
}

func (d *Decoder) count() *Range {
	r := d.rangeBounds()
	r.Min, r.Max = d.Uint32(), d.Uint32()
	return r
}

func appendRangeOp(dst []byte, op *TxnOp) []byte {
	dst = binary.AppendUvarint(appendBounds(dst, op.Range), uint64(op.Range.Limit))
	if op.Kind == OpList {
		dst = append(dst, codec.BoolByte(op.Range.KeysOnly))
	}
	return dst
}

func (d *Decoder) rangeOp(k OpKind) *Range {
	r := d.rangeBounds()
	r.Limit = d.Uint32()
	r.KeysOnly = k == OpList && d.Bool()
	return r
}

// AppendRangeResult appends the Items of a list, or Deleted of a delete over a range. It appends nothing for other results.
// Listed keys are part of every stored result, because no request has them (T7).
func AppendRangeResult(dst []byte, r *OpResult) []byte {
	switch r.Kind {
	case OpDeleteRange:
		dst = binary.AppendUvarint(dst, uint64(r.Deleted))
	case OpList:
		dst = binary.AppendUvarint(dst, uint64(len(r.Items)))
		for i := range r.Items {
			it := &r.Items[i]
			dst = binary.AppendUvarint(codec.AppendBytes(dst, it.Key), uint64(it.Version))
			if dst = append(dst, codec.BoolByte(it.Value != nil)); it.Value != nil {
				dst = codec.AppendBytes(dst, it.Value)
			}
		}
	}
	return dst
}

// RangeResult reads what AppendRangeResult wrote into r, whose Kind is set.
func (d *Decoder) RangeResult(r *OpResult) {
	switch r.Kind {
	case OpDeleteRange:
		r.Deleted = d.Uint32()
	case OpList:
		if n := d.items(); n > 0 {
			r.Items = make([]ListedItem, n)
		}
		for i := range r.Items {
			it := &r.Items[i]
			if it.Key, it.Version = d.Bytes(), Version(d.Uvarint()); d.Bool() {
				it.Value = d.Bytes()
			}
		}
	}
}
