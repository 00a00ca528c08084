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
	if err := x.checkShape(q); err != nil {
		return nil, nil, err
	}
	if q.Misfits {
		return []byte{tagMisfit}, []byte{tagMisfit + 1}, nil
	}
	var equal []byte
	for i, value := range q.Equal {
		if equal, err = appendOperand(equal, x.Fields[i], value, fmt.Sprintf("/equal/%d", i)); err != nil {
			return nil, nil, err
		}
	}
	equal = slices.Clip(equal)
	low, high = equal, codec.PrefixEnd(equal)
	if len(equal) == 0 {
		low, high = []byte{tagNull}, []byte{tagValue + 1}
	}
	if q.Start != nil || q.End != nil {
		low = slices.Concat(equal, []byte{tagValue}) // no range includes null
	}
	if q.Start != nil {
		low, err = appendBound(equal, x.Fields[len(q.Equal)], q.Start, "/start")
	}
	if q.End != nil && err == nil {
		high, err = appendBound(equal, x.Fields[len(q.Equal)], q.End, "/end")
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

// appendOperand appends the encoding of a value with which a field is compared. where names the value in errors.
func appendOperand(dst []byte, f Field, value []byte, where string) ([]byte, error) {
	value = bytes.TrimSpace(value)
	if string(value) == "null" {
		return append(dst, tagNull), nil
	}
	if jsondoc.Check(value) == nil {
		if encoded, fits := new(Encoder).appendValue(dst, f.Type, value); fits {
			return encoded, nil
		}
	}
	return nil, &InputError{where, fmt.Sprintf("does not fit the field %s, whose type is %s; give %s", f.Pointer, f.Type, f.Type.rule())}
}

// appendBound is appendOperand for a bound of a range.
func appendBound(dst []byte, f Field, value []byte, where string) ([]byte, error) {
	encoded, err := appendOperand(dst, f, value, where)
	if err != nil {
		return nil, err
	}
	if encoded[len(dst)] == tagNull {
		const detail = "is null, but no range of the field %s, whose type is %s, includes null; leave the bound out, or put null into equal"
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
	case Time:
		return `an RFC 3339 time with Z or an offset, such as "2027-01-01T00:00:00Z"`
	case Boolean:
		return "true or false"
	}
	panic("fieldindex: unknown type " + string(t))
}
