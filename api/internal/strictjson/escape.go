package strictjson

import "math/bits"

// This file escapes the contents of JSON strings. No escape depends on another byte, so a text may be split anywhere.

// plainLen returns the number of bytes before the first quote, backslash or control character. It looks at eight bytes at a time.
func plainLen[T string | []byte](b T) int {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	n := 0
	for ; n+8 <= len(b); n += 8 {
		c := b[n : n+8]
		w := uint64(c[0]) | uint64(c[1])<<8 | uint64(c[2])<<16 | uint64(c[3])<<24 |
			uint64(c[4])<<32 | uint64(c[5])<<40 | uint64(c[6])<<48 | uint64(c[7])<<56
		// This sets the top bit of the first such byte. A subtraction borrows only at such a byte, so all lower bits are 0.
		if found := ((w - ' '*ones) | ((w ^ '"'*ones) - ones) | ((w ^ '\\'*ones) - ones)) &^ w & tops; found != 0 {
			return n + bits.TrailingZeros64(found)/8
		}
	}
	for n < len(b) && b[n] >= ' ' && b[n] != '"' && b[n] != '\\' {
		n++
	}
	return n
}

// AppendEscaped appends b, a part of valid UTF-8, without the quotes around it.
func AppendEscaped[T string | []byte](dst []byte, b T) []byte {
	for n := plainLen(b); n < len(b); n = plainLen(b) {
		dst = appendEscape(append(dst, b[:n]...), b[n])
		b = b[n+1:]
	}
	return append(dst, b...)
}

// EscapedLen returns how many bytes AppendEscaped appends.
func EscapedLen(b []byte) int {
	size := len(b)
	for n := plainLen(b); n < len(b); n = plainLen(b) {
		if c := b[n]; c >= ' ' || c == '\n' || c == '\r' || c == '\t' {
			size++
		} else {
			size += len(`\u0000`) - 1
		}
		b = b[n+1:]
	}
	return size
}

func appendEscape(dst []byte, c byte) []byte {
	const upperHex = "0123456789ABCDEF"
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\n':
		return append(dst, '\\', 'n')
	case '\r':
		return append(dst, '\\', 'r')
	case '\t':
		return append(dst, '\\', 't')
	default:
		return append(dst, '\\', 'u', '0', '0', upperHex[c>>4], upperHex[c&15])
	}
}
