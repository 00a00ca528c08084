package fieldindex

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// Query selects records of an index. Its values are JSON text.
type Query struct {
	Equal      [][]byte // the values of the leading fields
	Start, End []byte   // inclusive and exclusive bounds of the next field; nil means no bound
	Misfits    bool     // selects the misfits in the order of their keys, and excludes the other members
}

// Bounds returns the positions [low, high) that a query selects. low may be above high. Error: *InputError.
func (x *Index) Bounds(q Query) (low, high []byte, err error) {
	low, high, err = x.CursorBounds(q)
	return low, x.EndBeforeUnfit(low, high), err
}

// CursorBounds is Bounds as cursors have them, so that the nodes of all releases can continue a query. A range without an end may reach
// beyond the values of its field there.
func (x *Index) CursorBounds(q Query) (low, high []byte, err error) {
	if err := x.checkShape(q); err != nil {
		return nil, nil, err
	}
	if q.Misfits {
		return AllMisfits().Low, AllMisfits().High, nil
	}
	var equal []byte
	for i, value := range q.Equal {
		if equal, err = x.Fields[i].AppendOperand(equal, value, fmt.Sprintf("/equal/%d", i)); err != nil {
			return nil, nil, err
		}
	}
	equal = slices.Clip(equal)
	low, high = equal, codec.PrefixEnd(equal)
	if len(equal) == 0 {
		low, high = []byte{tagNull}, []byte{tagUnfit + 1}
	}
	if q.Start != nil || q.End != nil {
		low, high, err = x.Fields[len(q.Equal)].Range(q.Start, q.End, "")
		low, high = slices.Concat(equal, low), slices.Concat(equal, high)
		if q.End == nil && len(equal) > 0 {
			high = codec.PrefixEnd(equal)
		}
	}
	return low, high, err
}

// EndBeforeUnfit returns the high of Bounds for the result of CursorBounds: a range without an end stops before the unfit fields.
func (x *Index) EndBeforeUnfit(low, high []byte) []byte {
	rest := low
	for _, f := range x.Fields {
		if _, rest, _ = CutField(f.Type, rest); len(rest) == 0 {
			break
		}
		if equal := low[:len(low)-len(rest)]; bytes.Equal(high, codec.PrefixEnd(equal)) {
			return AppendUnfit(slices.Clip(equal))
		}
	}
	return high
}

// Range returns the encodings [low, high) of the field's values from start to end. These are JSON text, or nil for no bound. No range
// includes null or an unfit field. where is the place of the bounds in the request. Error: *InputError.
func (f Field) Range(start, end []byte, where string) (low, high []byte, err error) {
	low, high = []byte{tagValue}, []byte{tagUnfit}
	if start != nil {
		low, err = f.bound(start, where+"/start")
	}
	if end != nil && err == nil {
		high, err = f.bound(end, where+"/end")
	}
	return low, high, err
}

// checkShape checks that a query has no more values than x has fields.
func (x *Index) checkShape(q Query) error {
	bound := "/start"
	if q.Start == nil {
		bound = "/end"
	}
	hasBound := q.Start != nil || q.End != nil
	switch {
	case q.Misfits && (hasBound || len(q.Equal) > 0):
		return &InputError{"/misfits", "cannot be combined with equal, start or end"}
	case len(q.Equal) > len(x.Fields):
		return &InputError{"/equal", fmt.Sprintf("has %d values, but the index %s has only the fields %v", len(q.Equal), x.Name, x.Fields)}
	case hasBound && len(q.Equal) == len(x.Fields):
		const detail = "bounds the field after those in equal, but equal has a value for each of the fields %v; leave one value out"
		return &InputError{bound, fmt.Sprintf(detail, x.Fields)}
	}
	return nil
}

// AppendOperand appends the encoding of a value with which the field is compared. where names the value. Error: *InputError.
func (f Field) AppendOperand(dst, value []byte, where string) ([]byte, error) {
	value = bytes.TrimSpace(value)
	if string(value) == "null" {
		return append(dst, tagNull), nil
	}
	if jsondoc.Check(value) == nil {
		if encoded, fits := new(Encoder).appendValue(dst, f.Type, value); fits {
			return encoded, nil
		}
	}
	const detail = "does not fit the field %s, whose type is %s; give %s. If the records have such values, the field needs another type"
	return nil, &InputError{where, fmt.Sprintf(detail, f.Pointer, f.Type, f.Type.rule())}
}

// bound returns the encoding of a bound of a range.
func (f Field) bound(value []byte, where string) ([]byte, error) {
	encoded, err := f.AppendOperand(nil, value, where)
	if err != nil {
		return nil, err
	}
	if encoded[0] == tagNull {
		const detail = "is null, but no range of the field %s, whose type is %s, includes null; leave the bound out, or compare the field with null"
		return nil, &InputError{where, fmt.Sprintf(detail, f.Pointer, f.Type)}
	}
	if text, _ := new(Encoder).unquote(bytes.TrimSpace(value)); f.Type == Text && len(text) > OrderedTextBytes {
		const detail = "is %d bytes long, but the field %s, whose type is text, is ordered only by its first %d bytes; shorten the bound"
		return nil, &InputError{where, fmt.Sprintf(detail, len(text), f.Pointer, OrderedTextBytes)}
	}
	return encoded, nil
}

// rule says what fits the type.
func (t Type) rule() string {
	switch t {
	case Text:
		return `a JSON string, such as "7", without a lone surrogate`
	case Number:
		return "a number such as 19.5, with at most 100 significant digits, that is zero or between 1e-1000 and 1e1000 in magnitude"
	case Decimal:
		return `a number such as 19.5, or a string that contains only one, such as "19.50"`
	case Time:
		return `an RFC 3339 time with Z or an offset, such as "2027-01-01T00:00:00Z"`
	case Boolean:
		return "true or false"
	}
	panic("fieldindex: unknown type " + string(t))
}
