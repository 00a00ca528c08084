package importfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
)

// elements reads JSON value by value, and reports the line of each.
type elements struct {
	*jsontext.Decoder
	in       io.Reader
	read     int64 // bytes
	lineEnds int
	readErr  error // of the last Read; the decoder wraps it in its own words, and sometimes in a syntax error
}

func newElements(text *bufio.Reader) *elements {
	e := &elements{in: text}
	// Whoever takes a value refuses these faults, so that they cost one row and not the rest of the file.
	e.Decoder = jsontext.NewDecoder(e, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return e
}

// Read reads for the decoder, which keeps a whole value in memory. So it fails as soon as a value is too long.
func (e *elements) Read(p []byte) (int, error) {
	if e.read-e.InputOffset() > maxLineBytes {
		e.readErr = fmt.Errorf("an element is longer than %d MiB: %s", maxLineBytes>>20, valueLimit)
		return 0, e.readErr
	}
	n, err := e.in.Read(p)
	e.readErr = err
	e.read += int64(n)
	e.lineEnds += bytes.Count(p[:n], []byte{'\n'})
	return n, err
}

// line returns the line that the decoder has reached.
func (e *elements) line() int { return e.lineAt(e.InputOffset()) }

// lineAt returns the line of a byte that the decoder has not passed.
func (e *elements) lineAt(offset int64) int {
	return 1 + e.lineEnds - bytes.Count(e.from(offset), []byte{'\n'})
}

// from returns the buffered text from a byte on that the decoder has not passed.
func (e *elements) from(offset int64) []byte {
	ahead := e.UnreadBuffer()
	return ahead[min(max(offset-e.InputOffset(), 0), int64(len(ahead))):]
}

// more reports whether the list, the object or the file goes on. If it fails to read, the next read returns the error.
func (e *elements) more() bool {
	kind := e.PeekKind()
	return kind != jsontext.KindInvalid && kind != jsontext.KindEndArray && kind != jsontext.KindEndObject
}

// valueFunc takes a JSON value and the line where it begins. It returns false to stop.
type valueFunc func(line int, value []byte) bool

// values calls each for all values up to the end of the list or of the file.
func (e *elements) values(each valueFunc) error {
	for e.more() {
		raw, err := e.ReadValue()
		if err != nil {
			return e.malformed(err)
		}
		if !each(e.line()-bytes.Count(raw, []byte{'\n'}), raw.Clone()) {
			return errStopped
		}
	}
	return nil
}

// list calls each for the elements of the array that begins next.
func (e *elements) list(each valueFunc) error {
	if t, err := e.ReadToken(); err != nil {
		return e.malformed(err)
	} else if t.Kind() != jsontext.KindBeginArray {
		return &LineError{e.line(), errors.New("want a list")}
	}
	if err := e.values(each); err != nil {
		return err
	}
	_, err := e.ReadToken() // the bracket
	return e.malformed(err)
}

// malformed returns the error for JSON that cannot be read on, nil if err is nil.
func (e *elements) malformed(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return &LineError{1 + e.lineEnds, errors.New("the JSON is cut off: the file is incomplete")}
	}
	if errors.Is(err, e.readErr) {
		err = e.readErr
	} else if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return &LineError{e.lineAt(syntax.ByteOffset), syntaxError(syntax.Err, e.from(syntax.ByteOffset))}
	}
	next := bytes.TrimLeft(e.UnreadBuffer(), ","+jsonSpace)
	return atLine(e.lineAt(e.read-int64(len(next))), err)
}

// syntaxError describes malformed JSON. rest is the text from the fault on.
func syntaxError(cause error, rest []byte) error {
	const advice = "look for a comma after the last item, a comment, or text without quotes, such as NaN or Infinity"
	return fmt.Errorf("the JSON is malformed at %.20q: %w: %s", firstLine(rest), cause, advice)
}

// malformedValue describes the error that jsontext has returned for one line of JSON.
func malformedValue(value []byte, err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the JSON is cut off: the line ends inside of it")
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return syntaxError(syntax.Err, value[min(syntax.ByteOffset, int64(len(value))):])
	}
	return err
}

const jsonSpace = " \t\r\n"

// end checks that nothing follows.
func (e *elements) end() error {
	_, err := e.ReadToken()
	if errors.Is(err, io.EOF) {
		return nil
	}
	offset := e.InputOffset()
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		offset = syntax.ByteOffset
	} else if err != nil {
		return e.malformed(err)
	}
	return &LineError{e.lineAt(offset), errors.New("something follows the end of the JSON: remove it, or import it by itself")}
}

// member is a member of a JSON object.
type member struct {
	name  string
	value json.RawMessage
}

// maxMembers bounds the memory for an object.
const maxMembers = 1000

// membersOf returns all members of an object in their order, also repeated ones. object must be valid JSON.
func membersOf(object []byte) ([]member, error) {
	dec := json.NewDecoder(bytes.NewReader(object))
	if t, err := dec.Token(); err != nil || t != json.Delim('{') {
		return nil, errors.New(`want an object, such as {"key":"a","value":"1"}`)
	}
	var members []member
	for dec.More() {
		if len(members) == maxMembers {
			return nil, fmt.Errorf("the object has more than %d members: %s", maxMembers, entriesAdvice)
		}
		name, err := dec.Token()
		if err != nil {
			return nil, err
		}
		m := member{name: fmt.Sprint(name)}
		if err := dec.Decode(&m.value); err != nil {
			return nil, err
		}
		members = append(members, m)
	}
	return members, nil
}
