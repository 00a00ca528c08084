package fieldindex

import (
	"bytes"
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// A number fits if it has at most maxDigits significant digits, and is zero or has a magnitude from 10^-maxPower to 10^maxPower.
const (
	maxDigits = 100
	maxPower  = 1000
)

// The first byte of an encoded number.
const (
	signNegative = 1
	signZero     = 2
	signPositive = 3
)

// appendNumber appends the encoding of a valid JSON value, or returns false if that is no number that fits.
//
// Zero is signZero alone. Any other number is written as ±d.ddd × 10^power, without zeros at the end. Its encoding is the sign, power +
// maxPower as a u16, the digits in ASCII, and a zero byte. In a negative number all bits after the sign are inverted, which reverses the
// order. For example, 120 and 1.2e2 are both 03 03ea 31 32 00.
func appendNumber(dst, token []byte) (_ []byte, fits bool) {
	token, negative := bytes.CutPrefix(token, []byte("-"))
	if token[0] < '0' || token[0] > '9' {
		return dst, false
	}
	whole, fraction, power := splitNumber(token)
	if whole == nil {
		return append(dst, signZero), true
	}
	digits := len(whole) + len(fraction)
	aboveLimit := power > maxPower || power == maxPower && (digits > 1 || whole[0] != '1')
	if digits > maxDigits || power < -maxPower || aboveLimit {
		return dst, false
	}
	sign := len(dst)
	dst = binary.BigEndian.AppendUint16(append(dst, signPositive), uint16(power+maxPower))
	dst = append(append(append(dst, whole...), fraction...), 0)
	if negative {
		dst[sign] = signNegative
		for i := sign + 1; i < len(dst); i++ {
			dst[i] = ^dst[i]
		}
	}
	return dst, true
}

// appendQuotedNumber is appendNumber for the text of a string. That must be a JSON number, without white space.
func appendQuotedNumber(dst, text []byte) (_ []byte, fits bool) {
	if len(text) == 0 || text[len(text)-1] <= ' ' || jsondoc.Check(text) != nil {
		return dst, false
	}
	return appendNumber(dst, text)
}

// splitNumber returns the significant digits of a valid JSON number without a sign, and the power of ten of the first one. The digits are
// in two parts if the point is among them. Zero has none.
func splitNumber(token []byte) (whole, fraction []byte, power int64) {
	first, last, point, end := -1, -1, -1, 0
	for ; end < len(token) && token[end] <= '9'; end++ { // up to the exponent
		if token[end] == '.' {
			point = end
		} else if token[end] != '0' {
			last = end
			if first < 0 {
				first = end
			}
		}
	}
	if point < 0 {
		point = end
	}
	power = exponentOf(token[end:]) + int64(point-first)
	switch {
	case first < 0:
		return nil, nil, 0
	case first > point:
		return token[first : last+1], nil, power
	case last < point:
		return token[first : last+1], nil, power - 1
	}
	return token[first:point], token[point+1 : last+1], power - 1
}

// exponentOf returns the value of an exponent such as "e-7", or 0 for an empty one. It caps it far beyond the length of any value, so no
// number of zeros in the mantissa can bring a capped one back into the range.
func exponentOf(text []byte) (exponent int64) {
	const limit = 1 << 40
	if len(text) == 0 {
		return 0
	}
	for _, c := range bytes.TrimLeft(text[1:], "+-") {
		exponent = min(exponent*10+int64(c-'0'), limit)
	}
	if text[1] == '-' {
		return -exponent
	}
	return exponent
}

// numberLength returns the length of the encoded number that begins b. That exceeds the length of b if it is incomplete.
func numberLength(b []byte) int {
	const head = 3 // the sign and the power
	if len(b) == 0 || b[0] == signZero {
		return 1
	}
	var last byte
	if b[0] == signNegative {
		last = ^last
	}
	digits := bytes.IndexByte(b[min(head, len(b)):], last)
	if digits < 0 {
		return len(b) + 1
	}
	return head + digits + 1
}
