package strictjson

import "errors"

// ErrTooDeep is returned by Any when the brackets of a value alone exceed the limit.
var ErrTooDeep = errors.New("the value is nested too deeply")

// Value is a parsed value of any type, which has not been copied.
type Value struct {
	raw  []byte
	size int
}

// Len returns the length of Bytes.
func (v Value) Len() int { return v.size }

// Raw returns the text as it is written, from its first token to its last. It shares memory with the Scanner's text.
func (v Value) Raw() []byte { return v.raw }

// Bytes returns the text without white space between the tokens. Strings and numbers stay as they are written. If there is no such
// white space, the result shares memory with the Scanner's text.
func (v Value) Bytes() []byte {
	if v.size == len(v.raw) {
		return v.raw
	}
	b := make([]byte, 0, v.size)
	for s := (Scanner{text: v.raw}); len(b) < v.size; {
		c := s.next()
		start := s.pos
		if c == '"' {
			_, _ = s.Text() // Any has checked it
		} else {
			s.pos++
		}
		b = append(b, s.text[start:s.pos]...)
	}
	return b
}

// Any parses a value of any type. Members may have any names, also repeated ones. Any needs a byte of memory for each level of
// nesting, so it stops with ErrTooDeep if the value cannot fit into limit bytes for that reason.
func (s *Scanner) Any(limit int64) (Value, error) {
	s.space()
	start, spaces := s.pos, s.spaces
	var open []byte // the closing brackets that are still to come
	for {
		closing, err := s.begin()
		if err != nil {
			return Value{}, err
		}
		if closing != 0 {
			if open = append(open, closing); 2*int64(len(open)) > limit {
				return Value{}, ErrTooDeep
			}
		} else if open, err = s.leave(open); err != nil {
			return Value{}, err
		}
		if len(open) == 0 {
			return Value{raw: s.text[start:s.pos:s.pos], size: s.pos - start - (s.spaces - spaces)}, nil
		}
		if err := s.anyName(open[len(open)-1]); err != nil {
			return Value{}, err
		}
	}
}

// begin parses the opening bracket of an object or array with contents, and returns the closing one. Any other value it parses
// completely, and returns 0.
func (s *Scanner) begin() (closing byte, err error) {
	c := s.next()
	if c != '{' && c != '[' {
		return 0, s.scalar()
	}
	closing = c + 2 // in ASCII
	if more, err := s.open(c, closing, "a value"); !more {
		return 0, err
	}
	return closing, nil
}

// leave parses the closing brackets after a value, and the comma after them. It returns the brackets that are still to come.
func (s *Scanner) leave(open []byte) ([]byte, error) {
	for ; len(open) > 0; open = open[:len(open)-1] {
		if more, err := s.more(open[len(open)-1]); more || err != nil {
			return open, err
		}
	}
	return open, nil
}

// anyName parses the name of a member and the colon, if the value is in an object.
func (s *Scanner) anyName(closing byte) error {
	if closing != '}' {
		return nil
	}
	if s.next() != '"' {
		return s.syntax("expected a member name in quotes")
	}
	if _, err := s.Text(); err != nil {
		return err
	}
	return s.colon()
}

// scalar parses a string, a number, true, false or null.
func (s *Scanner) scalar() (err error) {
	switch c := s.next(); {
	case c == '"':
		_, err = s.Text()
	case c == '-' || isDigit(c):
		err = s.number()
	case s.literal("null"):
	case c == 't' || c == 'f':
		_, err = s.Bool()
	default:
		err = s.syntax("expected a value")
	}
	return err
}

// number parses any number.
func (s *Scanner) number() error {
	_, _, ok := s.digits()
	if ok && s.accept(".") {
		ok = s.skipDigits()
	}
	if ok && s.accept("eE") {
		s.accept("+-")
		ok = s.skipDigits()
	}
	if !ok {
		return s.syntax("invalid number")
	}
	return nil
}

// skipDigits skips digits, and reports whether there was one.
func (s *Scanner) skipDigits() bool {
	start := s.pos
	for s.pos < len(s.text) && isDigit(s.text[s.pos]) {
		s.pos++
	}
	return s.pos > start
}
