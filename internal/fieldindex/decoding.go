package fieldindex

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"strconv"
	"time"
)

// This file reads encoded fields. Its functions take only what an Encoder has written.

// IsNull reports whether an encoded field is absent or null.
func IsNull(field []byte) bool { return field[0] == tagNull }

// IsUnfit reports whether an encoded field does not fit its type.
func IsUnfit(field []byte) bool { return field[0] == tagUnfit }

// IsCut reports whether an encoded field is a text that has lost its end.
func IsCut(t Type, field []byte) bool {
	if t != Text || len(field) < 1+OrderedTextBytes+2+sha256.Size {
		return false
	}
	hash := len(field) - sha256.Size
	return field[hash-2] == 0 && field[hash-1] == cutText // within a text, only afterZero follows a zero
}

// CutField splits b after the encoded field that begins it. ok is false if that is incomplete.
func CutField(t Type, b []byte) (field, rest []byte, ok bool) {
	n := fieldLength(t, b)
	if n > len(b) {
		return nil, nil, false
	}
	return b[:n], b[n:], true
}

// Split sets one encoded field for each field of x, and returns the key of a position. It returns nil if the position is malformed.
func (x *Index) Split(position []byte, fields [][]byte) (key []byte) {
	for i := range x.Fields {
		var ok bool
		if fields[i], position, ok = CutField(x.Fields[i].Type, position); !ok {
			return nil
		}
	}
	return position
}

// Digits returns an encoded number as ±digits × 10^exponent. It appends the digits to dst, in ASCII.
func Digits(dst, field []byte) (digits []byte, exponent int, negative bool) {
	if field[1] == signZero {
		return append(dst, '0'), 0, false
	}
	var inverted byte
	if negative = field[1] == signNegative; negative {
		inverted = 0xff
	}
	stored := field[4 : len(field)-1]
	for _, c := range stored {
		dst = append(dst, c^inverted)
	}
	power := int(field[2]^inverted)<<8 + int(field[3]^inverted) - maxPower
	return dst, power - len(stored) + 1, negative
}

// Spell returns ±digits × 10^exponent as a JSON number, without an exponent or zeros at the end of its fraction.
func Spell(digits []byte, exponent int, negative bool) []byte {
	zeros := func(n int) []byte { return bytes.Repeat([]byte("0"), max(n, 0)) }
	if string(digits) == "0" {
		return digits
	}
	var text []byte
	if negative {
		text = append(text, '-')
	}
	if exponent >= 0 {
		return append(append(text, digits...), zeros(exponent)...)
	}
	digits = append(zeros(1-exponent-len(digits)), digits...)
	point := len(digits) + exponent
	text = append(text, digits[:point]...)
	if fraction := bytes.TrimRight(digits[point:], "0"); len(fraction) > 0 {
		text = append(append(text, '.'), fraction...)
	}
	return text
}

// JSON returns the value of an encoded field, which must be neither unfit nor cut. A time is in UTC.
func JSON(t Type, field []byte) []byte {
	if IsNull(field) {
		return []byte("null")
	}
	switch t {
	case Number, Decimal:
		return Spell(Digits(nil, field))
	case Boolean:
		return strconv.AppendBool(nil, field[1] == 1)
	case Time:
		seconds := int64(field[1])<<32 + int64(binary.BigEndian.Uint32(field[2:])) - 1<<39
		at := time.Unix(seconds, int64(binary.BigEndian.Uint32(field[6:])))
		return strconv.AppendQuote(nil, at.UTC().Format(time.RFC3339Nano))
	case Text:
		text := bytes.ReplaceAll(field[1:len(field)-2], []byte{0, afterZero}, []byte{0})
		quoted, _ := json.Marshal(string(text)) // a string always has an encoding
		return quoted
	}
	panic("fieldindex: unknown type " + string(t))
}
