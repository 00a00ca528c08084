package strictjson

import (
	"bytes"
	"encoding/hex"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Text is a parsed string that has not been copied. So callers can check its length first.
type Text struct {
	raw  []byte // between the quotes
	size int
}

// Len returns the length of the contents in bytes.
func (t Text) Len() int { return t.size }

// Bytes returns the contents: valid UTF-8, never nil. Without escapes, the result shares memory with the Scanner's text.
func (t Text) Bytes() []byte { return t.Head(t.size) }

// Head returns the first n bytes of Bytes, or all if there are fewer.
func (t Text) Head(n int) []byte {
	if n = min(n, t.size); t.size == len(t.raw) {
		return t.raw[:n:n]
	}
	b := make([]byte, 0, min(n+utf8.UTFMax, t.size))
	for at := 0; len(b) < n; {
		switch {
		case t.raw[at] != '\\':
			plain := min(plainLen(t.raw[at:]), n-len(b))
			b = append(b, t.raw[at:at+plain]...)
			at += plain
		case t.raw[at+1] == '"':
			b = append(b, '"')
			at += 2
		default:
			s := Scanner{text: t.raw, pos: at}
			b, _ = s.escape(b) // Scanner.Text has checked it
			at = s.pos
		}
	}
	return b[:n]
}

// Base64Len returns the length of the bytes that the contents stand for, provided that they are padded base64.
func (t Text) Base64Len() int {
	size, raw := t.size/4*3, t.raw
	for range 2 {
		for _, padding := range [...]string{`=`, `\u003d`, `\u003D`} {
			if rest, ok := bytes.CutSuffix(raw, []byte(padding)); ok {
				size, raw = size-1, rest
				break
			}
		}
	}
	return max(size, 0)
}

// Text parses a string. It allocates nothing.
func (s *Scanner) Text() (Text, error) {
	if s.next() != '"' {
		return Text{}, s.mismatch("a string")
	}
	s.pos++
	start, saved := s.pos, 0 // by replacing the escapes
	for {
		if err := s.plain(); err != nil {
			return Text{}, err
		}
		at := s.pos
		if s.text[at] == '"' {
			s.pos++
			return Text{raw: s.text[start:at], size: at - start - saved}, nil
		}
		var room [utf8.UTFMax]byte
		char, err := s.escape(room[:0])
		if err != nil {
			return Text{}, err
		}
		saved += s.pos - at - len(char)
	}
}

// maxWord is the length of the longest string that Word returns completely.
const maxWord = 256

// Word parses a string that can only be valid if it is short, such as a name or a duration. A longer one than 256 bytes is cut and
// ends with an ellipsis.
func (s *Scanner) Word() ([]byte, error) {
	t, err := s.Text()
	if t.size > maxWord {
		return append(t.Head(maxWord), "…"...), nil
	}
	return t.Bytes(), err
}

// plain advances to the next quote or backslash.
func (s *Scanner) plain() error {
	start := s.pos
	s.pos += plainLen(s.text[start:])
	switch {
	case s.pos == len(s.text):
		return s.syntax("")
	case s.text[s.pos] < ' ':
		return s.syntax("a control character in a string must be escaped")
	}
	return s.checkUTF8(start)
}

// checkUTF8 checks the bytes from start to the current position.
func (s *Scanner) checkUTF8(start int) error {
	if utf8.Valid(s.text[start:s.pos]) {
		return nil
	}
	for start < s.pos {
		r, size := utf8.DecodeRune(s.text[start:s.pos])
		if r == utf8.RuneError && size == 1 {
			break
		}
		start += size
	}
	s.pos = start
	return s.syntax("invalid UTF-8")
}

// escape parses one escape and appends its character.
func (s *Scanner) escape(b []byte) ([]byte, error) {
	if s.pos+1 >= len(s.text) {
		s.pos = len(s.text)
		return nil, s.syntax("")
	}
	if s.text[s.pos+1] == 'u' {
		return s.unicode(b)
	}
	i := strings.IndexByte(`"\/bfnrt`, s.text[s.pos+1])
	if i < 0 {
		return nil, s.syntax("invalid escape")
	}
	s.pos += 2
	return append(b, "\"\\/\b\f\n\r\t"[i]), nil
}

// unicode parses \uXXXX, or two of them that form a surrogate pair.
func (s *Scanner) unicode(b []byte) ([]byte, error) {
	r, ok := s.hex(s.pos)
	if !ok {
		return nil, s.syntax("four hexadecimal digits must follow \\u")
	}
	size := 6
	if utf16.IsSurrogate(r) {
		low, _ := s.hex(s.pos + size)
		if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
			return nil, s.syntax("lone surrogate")
		}
		size *= 2
	}
	s.pos += size
	return utf8.AppendRune(b, r), nil
}

// hex returns the number in \uXXXX at pos, and whether there is such an escape.
func (s *Scanner) hex(pos int) (rune, bool) {
	if pos+6 > len(s.text) || s.text[pos] != '\\' || s.text[pos+1] != 'u' {
		return 0, false
	}
	var b [2]byte
	if _, err := hex.Decode(b[:], s.text[pos+2:pos+6]); err != nil {
		return 0, false
	}
	return rune(b[0])<<8 | rune(b[1]), true
}
