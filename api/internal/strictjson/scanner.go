package strictjson

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// Scanner parses a JSON text from front to back. Each method parses the next value, and returns an *Error if it has
// another type. After an error, only ErrorAt may be called.
type Scanner struct {
	text   []byte
	pos    int
	spaces int              // bytes of white space between the tokens before pos
	path   []step           // from the root to the current value
	buf    [usualDepth]step // first memory of path
}

const usualDepth = 4

// step leads from a value to a member or element of it.
type step struct {
	name  string // of a member
	index int    // of an element; -1 for a member
}

// Error says what is wrong with a text, and where.
type Error struct {
	Pointer string // JSON pointer to the value; "" for the whole text
	Offset  int    // of the error in bytes; -1 if the JSON is well-formed, but the value is not allowed
	Detail  string // predicate of a sentence about the value: "must be a number, not a string"
}

func (e *Error) Error() string { return fmt.Sprintf("%q %s", e.Pointer, e.Explain()) }

// Explain returns the error text without its subject, the pointer.
func (e *Error) Explain() string {
	if e.Offset < 0 {
		return e.Detail
	}
	return fmt.Sprintf("is malformed at byte %d: %s", e.Offset, e.Detail)
}

// New returns a Scanner for text. text must not change while the Scanner, or a string that it returned, is in use.
func New(text []byte) *Scanner {
	s := &Scanner{text: text}
	s.path = s.buf[:0]
	return s
}

// ErrorAt returns an Error about a member of the current value, or about the value itself without names. Callers of
// Object and Array use it for their own checks.
func (s *Scanner) ErrorAt(detail string, names ...string) *Error {
	return &Error{Pointer: s.Pointer(names...), Offset: -1, Detail: detail}
}

// Pointer returns the JSON pointer to a member of the current value, or to the value itself without names.
func (s *Scanner) Pointer(names ...string) string {
	var b strings.Builder
	for _, st := range s.path {
		if st.index >= 0 {
			fmt.Fprintf(&b, "/%d", st.index)
		} else {
			writeStep(&b, st.name)
		}
	}
	for _, name := range names {
		writeStep(&b, name)
	}
	return b.String()
}

func writeStep(b *strings.Builder, name string) {
	b.WriteByte('/')
	_, _ = strings.NewReplacer("~", "~0", "/", "~1").WriteString(b, name) // a Builder takes everything
}

// End checks that only white space follows.
func (s *Scanner) End() error {
	if s.space(); s.pos < len(s.text) {
		return s.syntax("unexpected text after the end of the value")
	}
	return nil
}

// Members are the members that an object had.
type Members struct {
	names []string // the argument of Object
	set   uint64   // of indexes into names
}

// Has reports whether the object had any of these members.
func (m Members) Has(names ...string) bool {
	return m.First(func(name string) bool { return slices.Contains(names, name) }) != ""
}

// First returns the first member that matches, in the order of the names given to Object; "" if none does.
func (m Members) First(match func(name string) bool) string {
	for set := m.set; set != 0; set &= set - 1 {
		if name := m.names[bits.TrailingZeros64(set)]; match(name) {
			return name
		}
	}
	return ""
}

// Object parses an object. Its members must have distinct names from names, which has at most 64 elements. For each
// member it calls member, which must parse the value.
func (s *Scanner) Object(names []string, member func(name string) error) (Members, error) {
	seen := Members{names: names}
	more, err := s.open('{', '}', "an object")
	for ; more && err == nil; more, err = s.more('}') {
		var name string
		if name, err = s.name(&seen); err != nil {
			break
		}
		s.path = append(s.path, step{name: name, index: -1})
		if err = member(name); err != nil {
			break
		}
		s.path = s.path[:len(s.path)-1]
	}
	return seen, err
}

// Map parses an object whose members may have any names, even the same. For each member it calls member, which must parse the value.
func (s *Scanner) Map(member func(name string) error) error {
	more, err := s.open('{', '}', "an object")
	for ; more && err == nil; more, err = s.more('}') {
		if s.next() != '"' {
			return s.syntax("expected a member name in quotes")
		}
		name, err := s.Text()
		if err == nil {
			err = s.colon()
		}
		if err != nil {
			return err
		}
		s.path = append(s.path, step{name: string(name.Bytes()), index: -1})
		if err := member(s.Member()); err != nil {
			return err
		}
		s.path = s.path[:len(s.path)-1]
	}
	return err
}

// Member returns the name of the member whose value comes next. It must be called from the function given to Object or Map.
func (s *Scanner) Member() string { return s.path[len(s.path)-1].name }

// Array parses an array. For each element it calls element with its index; element must parse the value.
func (s *Scanner) Array(element func(index int) error) error {
	more, err := s.open('[', ']', "an array")
	for index := 0; more && err == nil; more, err = s.more(']') {
		s.path = append(s.path, step{index: index})
		if err = element(index); err != nil {
			return err
		}
		s.path = s.path[:len(s.path)-1]
		index++
	}
	return err
}

// open parses an opening bracket, and the closing one if it follows. It reports whether the object or array has
// contents.
func (s *Scanner) open(bracket, closing byte, needed string) (bool, error) {
	if s.next() != bracket {
		return false, s.mismatch(needed)
	}
	s.pos++
	if s.next() != closing {
		return true, nil
	}
	s.pos++
	return false, nil
}

// more parses the comma or closing bracket after a member or element. It reports whether it was a comma.
func (s *Scanner) more(closing byte) (bool, error) {
	switch s.next() {
	case ',':
		s.pos++
		return true, nil
	case closing:
		s.pos++
		return false, nil
	default:
		return false, s.syntax(fmt.Sprintf("expected a comma or %q", closing))
	}
}

// name parses a member's name and the colon, and adds the name to seen.
func (s *Scanner) name(seen *Members) (string, error) {
	if s.next() != '"' {
		return "", s.syntax("expected a member name in quotes")
	}
	name, err := s.Word()
	if err != nil {
		return "", err
	}
	index := slices.IndexFunc(seen.names, func(known string) bool { return known == string(name) })
	switch {
	case index < 0:
		return "", s.unknown(string(name), seen.names)
	case seen.set>>index&1 == 1:
		return "", s.ErrorAt("is repeated", seen.names[index])
	}
	seen.set |= 1 << index
	return seen.names[index], s.colon()
}

func (s *Scanner) colon() error {
	if s.next() != ':' {
		return s.syntax("expected a colon")
	}
	s.pos++
	return nil
}

// unknown returns the error for an unknown member, with the allowed names.
func (s *Scanner) unknown(name string, names []string) *Error {
	const most = 64
	if len(name) > most {
		name = strings.ToValidUTF8(name[:most], "") + "…"
	}
	for _, known := range names {
		if strings.EqualFold(name, known) {
			return s.ErrorAt(fmt.Sprintf("is unknown; did you mean %q?", known), name)
		}
	}
	return s.ErrorAt("is unknown; allowed are "+strings.Join(names, ", "), name)
}

// Bool returns the next value, which must be true or false.
func (s *Scanner) Bool() (bool, error) {
	switch {
	case s.literal("true"):
		return true, nil
	case s.literal("false"):
		return false, nil
	}
	return false, s.mismatch("true or false")
}

// literal skips word if it comes next.
func (s *Scanner) literal(word string) bool {
	s.space()
	found := string(s.text[s.pos:min(s.pos+len(word), len(s.text))]) == word
	if found {
		s.pos += len(word)
	}
	return found
}

// accept skips the next byte if it is one of chars.
func (s *Scanner) accept(chars string) bool {
	found := s.pos < len(s.text) && strings.IndexByte(chars, s.text[s.pos]) >= 0
	if found {
		s.pos++
	}
	return found
}

// Int parses an integer from low to high, written without fraction and exponent.
func (s *Scanner) Int(low, high int64) (int64, error) {
	c := s.next()
	if c != '-' && !isDigit(c) {
		return 0, s.mismatch("a number")
	}
	n, fits, ok := s.digits()
	switch {
	case !ok:
		return 0, s.syntax("invalid number")
	case s.accept(".eE"):
		return 0, s.ErrorAt("must be an integer without fraction and exponent")
	case !fits || n < low || n > high:
		return 0, s.ErrorAt(fmt.Sprintf("must be from %d to %d", low, high))
	}
	return n, nil
}

// digits parses -?(0|[1-9][0-9]*). fits says that the number fits 64 bits, ok that the syntax is valid.
func (s *Scanner) digits() (n int64, fits, ok bool) {
	negative := s.accept("-")
	first := s.pos
	fits = true
	for ; s.pos < len(s.text) && isDigit(s.text[s.pos]); s.pos++ {
		d := int64(s.text[s.pos] - '0')
		if n < (math.MinInt64+d)/10 { // n is negative, because int64 has one more negative number than positive ones
			fits = false
			continue
		}
		n = 10*n - d
	}
	if s.pos == first || s.text[first] == '0' && s.pos > first+1 {
		return 0, false, false
	}
	if negative {
		return n, fits, true
	}
	return -n, fits && n != math.MinInt64, true
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// space skips white space.
func (s *Scanner) space() {
	for s.pos < len(s.text) {
		switch s.text[s.pos] {
		case ' ', '\n', '\t', '\r':
			s.pos++
			s.spaces++
		default:
			return
		}
	}
}

// next skips white space and returns the next byte, 0 at the end of the text.
func (s *Scanner) next() byte {
	if s.space(); s.pos < len(s.text) {
		return s.text[s.pos]
	}
	return 0
}

// syntax returns an error at the current byte.
func (s *Scanner) syntax(detail string) *Error {
	if s.pos >= len(s.text) {
		detail = "unexpected end of the text"
	} else if jsondoc.HasByteOrderMark(s.text[s.pos:]) {
		detail += ", not a byte order mark: send UTF-8 without one"
	}
	return &Error{Pointer: s.Pointer(), Offset: s.pos, Detail: detail}
}

// mismatch returns the error for a value of the wrong type.
func (s *Scanner) mismatch(needed string) *Error {
	kind := s.kind()
	if kind == "" {
		return s.syntax("expected " + needed)
	}
	return s.ErrorAt("must be " + needed + ", not " + kind)
}

// kind returns the type of the next value, judged by its first byte; "" if it is not a value.
func (s *Scanner) kind() string {
	switch c := s.next(); {
	case c == '{':
		return "an object"
	case c == '[':
		return "an array"
	case c == '"':
		return "a string"
	case c == '-' || isDigit(c):
		return "a number"
	case c == 't' || c == 'f':
		return "a boolean"
	case c == 'n':
		return "null"
	default:
		return ""
	}
}
