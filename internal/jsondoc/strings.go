package jsondoc

import (
	"bytes"
	"strings"
)

// An escape of two bytes is a backslash and one of escapeLetters. It stands for the character at the same index of escapedCharacters.
const (
	escapeLetters     = `"\/bfnrt`
	escapedCharacters = "\"\\/\b\f\n\r\t"
)

// decodeEscape returns the UTF-16 code unit and the size of the escape whose backslash begins text. The size is 0 if it is invalid.
func decodeEscape(text []byte) (unit rune, size int) {
	if len(text) < 2 {
		return 0, 0
	}
	if text[1] != 'u' {
		if i := strings.IndexByte(escapeLetters, text[1]); i >= 0 {
			return rune(escapedCharacters[i]), 2
		}
		return 0, 0
	}
	if len(text) < 6 {
		return 0, 0
	}
	for _, c := range text[2:6] {
		switch lower := c | 0x20; {
		case isDigit(c):
			unit = unit<<4 | rune(c-'0')
		case 'a' <= lower && lower <= 'f':
			unit = unit<<4 | rune(lower-'a'+10)
		default:
			return 0, 0
		}
	}
	return unit, 6
}

// sequenceSize returns the size of the UTF-8 sequence that begins text, or 0 if it is invalid (RFC 3629, section 4).
func sequenceSize(text []byte) int {
	var size int
	switch c := text[0]; {
	case c < 0x80:
		return 1
	case c < 0xc2 || c > 0xf4:
		return 0
	case c < 0xe0:
		size = 2
	case c < 0xf0:
		size = 3
	default:
		size = 4
	}
	if len(text) < size {
		return 0
	}
	code := rune(text[0] & (0x7f >> size))
	for _, c := range text[1:size] {
		if c&0xc0 != 0x80 {
			return 0
		}
		code = code<<6 | rune(c&0x3f)
	}
	overlong := size == 3 && code < 0x800 || size == 4 && code < 0x10000
	if overlong || isSurrogate(code) || code > 0x10ffff {
		return 0
	}
	return size
}

func isUTF8(text []byte) bool {
	for len(text) > 0 {
		size := sequenceSize(text)
		if size == 0 {
			return false
		}
		text = text[size:]
	}
	return true
}

func isSurrogate(code rune) bool { return 0xd800 <= code && code <= 0xdfff }

// unquoter unescapes strings into a buffer that it reuses.
type unquoter struct{ buffer []byte }

// Unquote returns the content of a valid JSON string, or false if it contains a lone surrogate. The next call may overwrite the content.
func (u *unquoter) Unquote(quoted []byte) ([]byte, bool) {
	text := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(text, '\\') < 0 {
		return text, true
	}
	u.buffer = u.buffer[:0]
	for len(text) > 0 {
		if text[0] != '\\' {
			u.buffer = append(u.buffer, text[0])
			text = text[1:]
			continue
		}
		code, size := decodeEscape(text)
		text = text[size:]
		if isSurrogate(code) {
			if code >= 0xdc00 || len(text) == 0 || text[0] != '\\' {
				return nil, false
			}
			low, size := decodeEscape(text)
			if low < 0xdc00 || low > 0xdfff {
				return nil, false
			}
			text = text[size:]
			code = 0x10000 + (code-0xd800)<<10 + (low - 0xdc00)
		}
		u.buffer = append(u.buffer, string(code)...)
	}
	return u.buffer, true
}

// appendName begins a new member of the compact object in which out ends. The name is unescaped UTF-8.
func appendName(out, name []byte) []byte {
	const hex = "0123456789abcdef"
	out = append(appendComma(out), '"')
	for _, c := range name {
		switch i := strings.IndexByte(escapedCharacters, c); {
		case i >= 0 && c != '/':
			out = append(out, '\\', escapeLetters[i])
		case c < ' ':
			out = append(out, '\\', 'u', '0', '0', hex[c>>4], hex[c&0xf])
		default:
			out = append(out, c)
		}
	}
	return append(out, '"', ':')
}
