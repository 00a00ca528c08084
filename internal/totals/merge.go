package totals

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// A Table travels between nodes as Scanned, Misfits, and then its groups to the end. A group has its values, its count and its totals. A
// total has its count. Unless that is 0, the minimum and the maximum follow, and for a numeric type the sum: its exponent plus
// maxExponent, a byte that is 1 if it is negative, and its magnitude. Numbers are uvarints, and byte strings have their lengths before them.

// maxExponent exceeds the magnitude of the exponent of any sum.
const maxExponent = 2048

// ErrMalformed is returned when an encoded Table does not decode.
var ErrMalformed = errors.New("the groups of another node do not decode")

// Append appends the encoding of the table.
func (t *Table) Append(dst []byte) []byte {
	dst = t.Misfits.Append(codec.AppendUvarints(dst, uint64(t.Scanned)))
	for _, name := range t.names() {
		g := t.groups[name]
		for _, v := range g.by {
			dst = codec.AppendBytes(dst, v)
		}
		dst = codec.AppendUvarints(dst, uint64(g.count))
		for i, f := range t.plan.Of {
			dst = g.totals[i].append(dst, f.Type)
		}
	}
	return dst
}

func (t *total) append(dst []byte, typ fieldindex.Type) []byte {
	dst = codec.AppendUvarints(dst, uint64(t.count))
	if t.count == 0 {
		return dst
	}
	dst = codec.AppendBytes(codec.AppendBytes(dst, t.min), t.max)
	if !typ.IsNumeric() {
		return dst
	}
	d := t.sum.exact()
	dst = append(codec.AppendUvarints(dst, uint64(d.exponent+maxExponent)), codec.BoolByte(d.digits.Sign() < 0))
	return codec.AppendBytes(dst, d.digits.Bytes())
}

// Merge adds the encoded Table of the same Plan. It does not keep b. Errors: ErrMalformed, and those of Add.
func (t *Table) Merge(b []byte) error {
	d := codec.NewDecoder(b)
	t.Scanned += nextCount(&d)
	t.Misfits.Merge(fieldindex.NextMisfits(&d))
	for len(d.Rest) > 0 {
		if err := t.mergeGroup(&d); err != nil {
			return err
		}
	}
	if d.Finish() != nil {
		return ErrMalformed
	}
	return nil
}

func nextCount(d *codec.Decoder) int64 { return int64(d.UpTo(math.MaxInt64)) }

// nextValue decodes a value of a type, and also returns its encoded field. Both alias the input.
func nextValue(d *codec.Decoder, typ fieldindex.Type) (v value, field []byte) {
	v = d.Bytes()
	field, _, ok := v.split(typ)
	if !ok || len(field) == 1 && !fieldindex.IsNull(field) { // it is unfit, or has an unknown tag
		d.Fail(ErrMalformed)
		return nil, nil
	}
	return v, field
}

func (t *Table) mergeGroup(d *codec.Decoder) (err error) {
	t.name = t.name[:0]
	by := make([]value, len(t.plan.GroupBy))
	for i, f := range t.plan.GroupBy {
		v, field := nextValue(d, f.Type)
		by[i] = slices.Clone(v)
		t.name = append(t.name, field...)
	}
	g := t.groups[string(t.name)]
	if g == nil {
		if g, err = t.addGroup(by); err != nil {
			return err
		}
	}
	g.count += nextCount(d)
	for i, f := range t.plan.Of {
		t.bytes -= g.totals[i].bytes()
		g.totals[i].merge(d, f.Type)
		t.bytes += g.totals[i].bytes()
	}
	return t.checkSize()
}

func (t *total) merge(d *codec.Decoder, typ fieldindex.Type) {
	count := nextCount(d)
	if count == 0 {
		return
	}
	if least, _ := nextValue(d, typ); t.count == 0 || bytes.Compare(least, t.min) < 0 {
		t.min = append(reuse(t.min), least...)
	}
	if most, _ := nextValue(d, typ); bytes.Compare(most, t.max) > 0 {
		t.max = append(reuse(t.max), most...)
	}
	t.count += count
	if !typ.IsNumeric() {
		return
	}
	exponent, negative := int(d.UpTo(2*maxExponent))-maxExponent, d.Bool()
	n := new(big.Int).SetBytes(d.Bytes())
	if negative {
		n.Neg(n)
	}
	if n.IsInt64() {
		t.sum.addSmall(n.Int64(), exponent)
	} else {
		t.sum.addLarge(n, exponent)
	}
}
