package importfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// elements reads JSON value by value, and reports the line of each.
type elements struct {
	*json.Decoder
	in    io.Reader
	read  int64 // bytes
	lines lineCount
}

func newElements(text *bufio.Reader) *elements {
	e := &elements{in: text}
	e.Decoder = json.NewDecoder(e)
	return e
}

// Read reads for the decoder, which keeps a whole value in memory. So it fails as soon as a value is too long.
func (e *elements) Read(p []byte) (int, error) {
	if e.read-e.InputOffset() > maxLineBytes {
		return 0, fmt.Errorf("an element is longer than %d MiB: %s", maxLineBytes>>20, valueLimit)
	}
	n, err := e.in.Read(p)
	e.read += int64(n)
	_, _ = e.lines.Write(p[:n])
	return n, err
}

// lineCount counts the line ends that are written to it.
type lineCount int

// Write implements io.Writer.
func (c *lineCount) Write(p []byte) (int, error) {
	*c += lineCount(bytes.Count(p, []byte{'\n'}))
	return len(p), nil
}

// line returns the line that the decoder has reached.
func (e *elements) line() int {
	var ahead lineCount
	_, _ = io.Copy(&ahead, e.Buffered()) // from memory
	return 1 + int(e.lines-ahead)
}

// valueFunc takes a JSON value and the line where it begins. It returns false to stop.
type valueFunc func(line int, value []byte) bool

// values calls each for all values up to the end of the list or of the file.
func (e *elements) values(each valueFunc) error {
	for e.More() {
		var raw json.RawMessage
		if err := e.Decode(&raw); err != nil {
			return e.malformed(err)
		}
		if !each(e.line()-bytes.Count(raw, []byte{'\n'}), raw) {
			return errStopped
		}
	}
	return nil
}

// list calls each for the elements of the array that begins next.
func (e *elements) list(each valueFunc) error {
	if t, err := e.Token(); err != nil {
		return e.malformed(err)
	} else if t != json.Delim('[') {
		return &LineError{e.line(), errors.New("want a list")}
	}
	if err := e.values(each); err != nil {
		return err
	}
	_, err := e.Token() // the bracket
	return e.malformed(err)
}

// malformed returns the error for JSON that cannot be read on, nil if err is nil.
func (e *elements) malformed(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return &LineError{1 + int(e.lines), errors.New("the JSON is cut off: the file is incomplete")}
	}
	if errors.As(err, new(*json.SyntaxError)) {
		err = fmt.Errorf("%w: look for a comma after the last item, a comment, or text without quotes", err)
	}
	rest, _ := io.ReadAll(io.LimitReader(e.Buffered(), bufferBytes)) // from memory
	space := rest[:len(rest)-len(bytes.TrimLeft(rest, jsonSpace))]
	return atLine(e.line()+bytes.Count(space, []byte{'\n'}), err)
}

const jsonSpace = " \t\r\n"

// end checks that nothing follows.
func (e *elements) end() error {
	_, err := e.Token()
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil && !errors.As(err, new(*json.SyntaxError)):
		return e.malformed(err)
	}
	return &LineError{e.line(), errors.New("something follows the end of the JSON: remove it, or import it by itself")}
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
