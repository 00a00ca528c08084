package strictjson

// This file escapes the contents of JSON strings. It works byte by byte, so a text may be split anywhere.

// AppendEscaped appends b, a part of valid UTF-8, without the quotes around it.
func AppendEscaped[T string | []byte](dst []byte, b T) []byte {
	start := 0
	for i := range len(b) {
		c := b[i]
		if c >= 0x20 && c != '"' && c != '\\' {
			continue
		}
		dst = append(dst, b[start:i]...)
		dst = appendEscape(dst, c)
		start = i + 1
	}
	return append(dst, b[start:]...)
}

// EscapedLen returns how many bytes AppendEscaped appends.
func EscapedLen(b []byte) int {
	n := len(b)
	for _, c := range b {
		switch {
		case c >= 0x20 && c != '"' && c != '\\':
		case c >= 0x20, c == '\n', c == '\r', c == '\t':
			n++
		default:
			n += len(`\u0000`) - 1
		}
	}
	return n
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
