package jsondoc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
)

// MaxDepth is the maximum number of nested objects and arrays in a document.
const MaxDepth = 128

// Check returns ErrNotJSON unless doc is a valid document.
func Check(doc []byte) error {
	s := scanner{text: doc}
	s.value()
	return s.finishDocument()
}

// HasByteOrderMark reports whether text begins with that of UTF-8 or UTF-16. No editor shows it, so an error must name it.
func HasByteOrderMark(text []byte) bool {
	has := func(mark string) bool { return bytes.HasPrefix(text, []byte(mark)) }
	return has("\xef\xbb\xbf") || has("\xff\xfe") || has("\xfe\xff")
}

// span is a range of bytes in a text.
type span struct{ start, end int }

func (r span) of(text []byte) []byte { return text[r.start:r.end:r.end] }

// scanner validates JSON text in one pass, without recursion. A caller either skips a value, or enters it and calls next for each member
// or element. The first error moves the scanner to the end of the text, so that all loops end. One of the finish methods reports it.
type scanner struct {
	text       []byte
	pos        int
	closers    []byte // the closing bracket of each open object or array, the outermost first
	entered    bool   // the last token was an opening bracket
	name       span   // the last name that next has read, with its quotes
	deepest    int    // the maximum length of closers so far
	spaceEnd   int    // where the last white space ended
	lastEscape int    // where the last escape in a string began
	failed     bool
	failedAt   int
}

func (s *scanner) fail() {
	if !s.failed {
		s.failed = true
		s.failedAt = s.pos
	}
	s.pos = len(s.text)
}

// finish reports whether the text was valid, and has only white space left. It accepts any depth.
func (s *scanner) finish() bool {
	s.peek()
	if s.pos < len(s.text) {
		s.fail()
	}
	return !s.failed
}

// finishDocument is finish for a stored value.
func (s *scanner) finishDocument() error {
	if !s.finish() || s.deepest > MaxDepth {
		return ErrNotJSON
	}
	return nil
}

// finishRequest is finish for a part of a request, which subject names.
func (s *scanner) finishRequest(subject string) error {
	switch {
	case s.finish():
		return nil
	case HasByteOrderMark(s.text):
		return fmt.Errorf("%s begins with a byte order mark; give UTF-8 without one", subject)
	case s.failedAt == len(s.text):
		return fmt.Errorf("%s is empty or ends too early; give complete JSON text", subject)
	}
	found := s.text[s.failedAt:min(s.failedAt+16, len(s.text))]
	return fmt.Errorf("%s is not valid JSON at offset %d, near %q; give JSON in UTF-8, with strings in double quotes",
		subject, s.failedAt, found)
}

// peek skips white space and returns the next byte, or 0 at the end of the text.
func (s *scanner) peek() byte {
	for s.pos < len(s.text) {
		c := s.text[s.pos]
		if !isSpace(c) {
			return c
		}
		s.pos++
		s.spaceEnd = s.pos
	}
	return 0
}

func isSpace(c byte) bool { return c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r') }

// enter consumes the opening bracket that peek has returned.
func (s *scanner) enter() {
	s.closers = append(s.closers, s.text[s.pos]+2) // in ASCII, ] and } follow [ and { at a distance of 2
	s.deepest = max(s.deepest, len(s.closers))
	s.entered = true
	s.pos++
}

// next moves to the next value of the innermost open object or array, which the caller must then consume. If there is none, or the text
// is invalid, it closes that object or array and returns false.
func (s *scanner) next() bool {
	last := len(s.closers) - 1
	closer := s.closers[last]
	if text, i := s.text, s.pos; closer == '}' && !s.entered && i+1 < len(text) && text[i] == ',' && text[i+1] == '"' {
		// The usual member has a plain name, and no white space around it.
		if end := skipPlain(text, i+2); end+1 < len(text) && text[end] == '"' && text[end+1] == ':' {
			s.name, s.pos = span{i + 1, end + 1}, end+2
			return true
		}
	}
	switch c := s.peek(); {
	case c == closer:
		s.pos++
		s.entered = false
		s.closers = s.closers[:last]
		return false
	case s.entered:
		s.entered = false
	case c == ',':
		s.pos++
	default:
		s.fail()
	}
	if closer == '}' {
		s.memberName()
	}
	if s.failed {
		s.closers = s.closers[:last]
	}
	return !s.failed
}

// memberName consumes a name and its colon.
func (s *scanner) memberName() {
	if s.peek() != '"' {
		s.fail()
		return
	}
	s.name.start = s.pos
	s.quoted()
	s.name.end = s.pos
	if s.peek() != ':' {
		s.fail()
		return
	}
	s.pos++
}

// value consumes one value, and returns its place without the white space around it.
func (s *scanner) value() span {
	c := s.peek()
	start := s.pos
	if c == '"' {
		if end := skipPlain(s.text, start+1); end < len(s.text) && s.text[end] == '"' {
			s.pos = end + 1
			return span{start, s.pos}
		}
	}
	outer := len(s.closers)
	for {
		switch c {
		case '{', '[':
			s.enter()
		case '"':
			s.quoted()
		case 't':
			s.literal("true")
		case 'f':
			s.literal("false")
		case 'n':
			s.literal("null")
		default:
			s.number()
		}
		for {
			if len(s.closers) == outer {
				return span{start, s.pos}
			}
			if s.next() {
				break
			}
		}
		c = s.peek()
	}
}

// appendValue consumes one value, and appends it to out without white space.
func (s *scanner) appendValue(out []byte) []byte {
	value := s.value()
	if s.spaceEnd <= value.start {
		return append(out, value.of(s.text)...)
	}
	return appendCompact(out, value.of(s.text))
}

func (s *scanner) literal(word string) {
	end := s.pos + len(word)
	if end > len(s.text) || string(s.text[s.pos:end]) != word {
		s.fail()
		return
	}
	s.pos = end
}

func (s *scanner) number() {
	s.accept('-')
	if !s.accept('0') {
		s.digits()
	}
	if s.accept('.') {
		s.digits()
	}
	if s.accept('e') || s.accept('E') {
		if !s.accept('+') {
			s.accept('-')
		}
		s.digits()
	}
}

// accept consumes the next byte if it is c.
func (s *scanner) accept(c byte) bool {
	if s.pos < len(s.text) && s.text[s.pos] == c {
		s.pos++
		return true
	}
	return false
}

// digits consumes one digit or more.
func (s *scanner) digits() {
	end := s.pos
	for end < len(s.text) && isDigit(s.text[end]) {
		end++
	}
	if end == s.pos {
		s.fail()
		return
	}
	s.pos = end
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// quoted consumes the string whose opening quote peek has returned.
func (s *scanner) quoted() {
	text := s.text
	i := s.pos + 1
	for size := 1; size > 0 && i < len(text); i += size {
		i = skipPlain(text, i)
		switch c := text[i]; {
		case c == '"':
			s.pos = i + 1
			return
		case c == '\\':
			_, size = decodeEscape(text[i:])
			s.lastEscape = i
		case c >= 0x80:
			size = sequenceSize(text[i:])
		case c < ' ':
			size = 0
		default:
			size = 1
		}
	}
	s.pos = i
	s.fail()
}

// skipPlain skips bytes of a string from i on, eight at a time. It stops at a quote, a backslash, a control character or a byte that is no
// ASCII, and always before the last byte of the text.
func skipPlain(text []byte, i int) int {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	for ; i+8 < len(text); i += 8 {
		// This sets the top bit of the first such byte. A subtraction borrows only at such a byte, so all lower bits are 0.
		w := binary.LittleEndian.Uint64(text[i:])
		if w = (w | (w - ' '*ones) | ((w ^ '"'*ones) - ones) | ((w ^ '\\'*ones) - ones)) & tops; w != 0 {
			return i + bits.TrailingZeros64(w)>>3
		}
	}
	return i
}

// appendCompact appends text to out without the white space between its tokens. The text must not begin inside a string.
func appendCompact(out, text []byte) []byte {
	inString := false
	escaped := false
	for _, c := range text {
		switch {
		case escaped:
			escaped = false
		case c == '"':
			inString = !inString
		case inString:
			escaped = c == '\\'
		case isSpace(c):
			continue
		}
		out = append(out, c)
	}
	return out
}

// appendComma appends a comma to out, which ends inside a compact object, unless that object has no member yet.
func appendComma(out []byte) []byte {
	if out[len(out)-1] == '{' {
		return out
	}
	return append(out, ',')
}
