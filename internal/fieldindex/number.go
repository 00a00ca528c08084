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
	if !negative {
		if plain, ok := appendPlainNumber(dst, token); ok {
			return plain, true
		}
	}
	mantissa, power := splitExponent(token)
	significant := bytes.TrimLeft(mantissa, "0.")
	if len(significant) == 0 {
		return append(dst, signZero), true
	}
	power += powerAt(mantissa, len(mantissa)-len(significant))
	whole, fraction, _ := bytes.Cut(bytes.TrimRight(significant, "0."), []byte("."))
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

// appendPlainNumber is appendNumber in one pass, for the usual number: a short one that is at least 1, and has no exponent. It returns
// false for any other.
func appendPlainNumber(dst, token []byte) (_ []byte, ok bool) {
	if token[0] == '0' || len(token) > maxDigits {
		return nil, false
	}
	sign, point := len(dst), len(token)
	dst = append(dst, signPositive, 0, 0)
	for i, c := range token {
		switch c {
		case '.':
			point = i
		case 'e', 'E':
			return nil, false
		default:
			dst = append(dst, c)
		}
	}
	for dst[len(dst)-1] == '0' { // ends at the first digit at the latest
		dst = dst[:len(dst)-1]
	}
	binary.BigEndian.PutUint16(dst[sign+1:], uint16(point-1+maxPower))
	return append(dst, 0), true
}

// appendQuotedNumber is appendNumber for the text of a string. That must be a JSON number, without white space.
func appendQuotedNumber(dst, text []byte) (_ []byte, fits bool) {
	if len(text) == 0 || text[len(text)-1] <= ' ' || jsondoc.Check(text) != nil {
		return dst, false
	}
	return appendNumber(dst, text)
}

// splitExponent splits a valid JSON number. It caps the exponent far beyond the length of any value, so no number of zeros in the
// mantissa can bring a capped one back into the range.
func splitExponent(number []byte) (mantissa []byte, exponent int64) {
	const limit = 1 << 40
	at := bytes.IndexAny(number, "eE")
	if at < 0 {
		return number, 0
	}
	for _, c := range bytes.TrimLeft(number[at+1:], "+-") {
		exponent = min(exponent*10+int64(c-'0'), limit)
	}
	if number[at+1] == '-' {
		exponent = -exponent
	}
	return number[:at], exponent
}

// powerAt returns the power of ten for which the digit at an offset of a mantissa stands.
func powerAt(mantissa []byte, offset int) int64 {
	point := bytes.IndexByte(mantissa, '.')
	if point < 0 {
		point = len(mantissa)
	}
	if offset < point {
		return int64(point - offset - 1)
	}
	return int64(point - offset)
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
