package command

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
)

// The flags of an operation. The numbers are on disk: append only.
const (
	opTTL         = 1 << 0 // put, touch
	opKeepTTL     = 1 << 1 // put
	opContentType = 1 << 2 // put, since level 2
	opPunctual    = 1 << 3 // put, touch, since level 12
	opMin         = 1 << 0 // add, TestBounds
	opMax         = 1 << 1 // add, TestBounds
	opAddTTL      = 1 << 2 // add, since level 2
	opFlags       = 7
)

// The flags in the byte with the kind of an operation, since level 18.
const (
	kindManaged   = 1 << 7
	kindJournalID = 1 << 6 // an append ends with Edit.Journal and Edit.AppendOnly
)

// appendTxnCondition appends the arguments that the kind has in testTraits. Every decoder refuses the result for an unknown kind.
func appendTxnCondition(dst []byte, c *TxnCondition) []byte {
	dst = binary.AppendUvarint(dst, uint64(c.Index))
	dst = codec.AppendBytes(append(dst, byte(c.Test)), c.Key)
	args := c.Test.Traits().args
	if args&(argField|argOptionalField) != 0 {
		dst = codec.AppendBytes(dst, c.Field)
	}
	if args&argWant != 0 {
		dst = binary.AppendUvarint(dst, uint64(c.Want))
	}
	if args&argValue != 0 {
		dst = codec.AppendBytes(dst, c.Value)
	}
	if args&argOneOf != 0 {
		dst = appendNumbers(dst, c.OneOf)
	}
	if args&argRange != 0 {
		dst = appendCount(dst, c.Range)
	}
	if args&argMinMax != 0 {
		dst = appendMinMax(append(dst, boundFlags(c.Min, c.Max)), c.Min, c.Max)
	}
	return dst
}

func (d *Decoder) txnCondition(c *TxnCondition) {
	c.Index = d.Uint32()
	c.Test = Test(d.Byte())
	c.Key = d.Bytes()
	args := c.Test.Traits().args
	if args == 0 {
		d.Fail(codec.ErrEnum)
	}
	if args&argField != 0 {
		c.Field = d.NonEmpty()
	}
	if args&argOptionalField != 0 {
		c.Field = d.optionalBytes()
	}
	if args&argWant != 0 {
		c.Want = Version(d.Uvarint())
	}
	if args&argValue != 0 {
		c.Value = d.Bytes()
	}
	if args&argOneOf != 0 {
		c.OneOf = d.versions()
	}
	if args&argRange != 0 {
		c.Range = d.count()
	}
	if args&argMinMax != 0 {
		c.Min, c.Max = d.minMax(d.Flags(opMin | opMax))
	}
}

func appendTxnOps(dst []byte, ops []TxnOp) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(ops)))
	for i := range ops {
		dst = appendTxnOp(dst, &ops[i])
	}
	return dst
}

// txnOps decodes operations into the given memory if it suffices.
func (d *Decoder) txnOps(memory []TxnOp) []TxnOp {
	ops := codec.Resize(memory, d.items())
	for i := range ops {
		ops[i] = TxnOp{}
		d.txnOp(&ops[i])
	}
	return ops
}

func appendTxnOp(dst []byte, op *TxnOp) []byte {
	dst = binary.AppendUvarint(dst, uint64(op.Index))
	kind := byte(op.Kind) | codec.BoolByte(op.Managed)*kindManaged | codec.BoolByte(op.hasJournalID())*kindJournalID
	dst = codec.AppendBytes(append(dst, kind), op.Key)
	switch op.Kind {
	case OpPut:
		return appendPutOp(dst, op)
	case OpAdd:
		return appendAddOp(dst, op)
	case OpTouch:
		return appendOptional(append(dst, ttlFlags(op)), op.TTL)
	case OpList, OpDeleteRange:
		return appendRangeOp(dst, op)
	case OpAppend:
		return appendJournalID(appendEdit(appendPutOp(dst, op), op.Edit), op.Edit)
	case OpPatch, OpGuardedPatch:
		return appendEdit(codec.AppendBytes(dst, op.Value), op.Edit)
	case OpAddField:
		return appendEdit(appendAddOp(dst, op), op.Edit)
	}
	return dst
}

func (d *Decoder) txnOp(op *TxnOp) {
	op.Index = d.Uint32()
	kind := d.Byte()
	op.Kind, op.Managed = OpKind(kind&^(kindManaged|kindJournalID)), kind&kindManaged != 0
	op.Key = d.Bytes()
	switch op.Kind {
	case OpPut:
		d.putOp(op)
	case OpAdd:
		d.addOp(op)
	case OpTouch:
		d.opTTL(op, d.Flags(opTTL|opPunctual))
	case OpList, OpDeleteRange:
		op.Range = d.rangeOp(op.Kind)
	case OpAppend:
		d.putOp(op)
		op.Edit = d.edit()
		if op.Edit.Number == 0 {
			op.Range = JournalRange(op.Key)
		}
	case OpPatch, OpGuardedPatch:
		op.Value, op.Edit = d.Bytes(), d.edit()
	case OpAddField:
		d.addOp(op)
		op.Edit = d.edit()
	case OpGet, OpInspect, OpDelete, OpStat:
	default:
		d.Fail(codec.ErrEnum)
	}
	if kind&kindJournalID != 0 {
		d.journalID(op)
	}
}

func appendJournalID(dst []byte, e *Edit) []byte {
	if e.Journal == 0 {
		return dst
	}
	return append(binary.BigEndian.AppendUint64(dst, e.Journal), codec.BoolByte(e.AppendOnly))
}

func (d *Decoder) journalID(op *TxnOp) {
	if op.Kind == OpAppend {
		op.Edit.Journal, op.Edit.AppendOnly = d.Uint64(), d.Bool()
	}
	if !op.hasJournalID() {
		d.Fail(codec.ErrEnum)
	}
}

// ttlFlags returns the flags for the TTL of a put or a touch.
func ttlFlags(op *TxnOp) byte {
	return codec.BoolByte(op.TTL != 0)*opTTL | codec.BoolByte(op.Punctual)*opPunctual
}

func (d *Decoder) opTTL(op *TxnOp, flags byte) {
	op.TTL, op.Punctual = d.optionalTTL(flags&opTTL != 0), flags&opPunctual != 0
}

func appendPutOp(dst []byte, op *TxnOp) []byte {
	dst = append(dst, ttlFlags(op)|codec.BoolByte(op.KeepTTL)*opKeepTTL|
		codec.BoolByte(len(op.ContentType) > 0)*opContentType)
	dst = appendOptional(dst, op.TTL)
	if len(op.ContentType) > 0 {
		dst = codec.AppendBytes(dst, op.ContentType)
	}
	return codec.AppendBytes(dst, op.Value)
}

// appendOptional appends a TTL unless it is 0.
func appendOptional(dst []byte, ttl Millis) []byte {
	if ttl == 0 {
		return dst
	}
	return binary.AppendUvarint(dst, uint64(ttl))
}

// optionalTTL reads a TTL if it is there, which must not be 0 then.
func (d *Decoder) optionalTTL(there bool) Millis {
	if !there {
		return 0
	}
	ttl := Millis(d.Uvarint())
	if ttl == 0 {
		d.Fail(codec.ErrEmpty)
	}
	return ttl
}

func (d *Decoder) putOp(op *TxnOp) {
	flags := d.Flags(opFlags | opPunctual)
	op.KeepTTL = flags&opKeepTTL != 0
	d.opTTL(op, flags)
	if flags&opContentType != 0 {
		op.ContentType = d.NonEmpty()
	}
	op.Value = d.Bytes()
}

func appendAddOp(dst []byte, op *TxnOp) []byte {
	dst = append(dst, boundFlags(op.Min, op.Max)|codec.BoolByte(op.TTL != 0)*opAddTTL)
	dst = binary.AppendUvarint(dst, zigzag(op.By))
	return appendOptional(appendMinMax(dst, op.Min, op.Max), op.TTL)
}

func boundFlags(least, most *int64) byte {
	return codec.BoolByte(least != nil)*opMin | codec.BoolByte(most != nil)*opMax
}

// appendMinMax appends the bounds that are not nil.
func appendMinMax(dst []byte, least, most *int64) []byte {
	if least != nil {
		dst = binary.AppendUvarint(dst, zigzag(*least))
	}
	if most != nil {
		dst = binary.AppendUvarint(dst, zigzag(*most))
	}
	return dst
}

func (d *Decoder) addOp(op *TxnOp) {
	flags := d.Flags(opFlags)
	op.By = unzigzag(d.Uvarint())
	op.Min, op.Max = d.minMax(flags)
	op.TTL = d.optionalTTL(flags&opAddTTL != 0)
}

func (d *Decoder) minMax(flags byte) (least, most *int64) {
	if flags&opMin != 0 {
		least = d.bound()
	}
	if flags&opMax != 0 {
		most = d.bound()
	}
	return least, most
}

func (d *Decoder) bound() *int64 {
	v := unzigzag(d.Uvarint())
	if d.bounds == nil {
		return new(v)
	}
	*d.bounds = append(*d.bounds, v) // earlier pointers stay valid if append reallocates
	return &(*d.bounds)[len(*d.bounds)-1]
}

// zigzag maps numbers near 0, positive or negative, to small numbers.
func zigzag(v int64) uint64 { return uint64(v)<<1 ^ uint64(v>>63) }

func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }
