package importfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
)

// maxLineBytes bounds a row. The longest valid one has a value of 1 MiB with every byte escaped.
const maxLineBytes = 8 << 20

const valueLimit = "a value can be at most 1 MiB"

var errLongLine = errors.New("the row is longer than 8 MiB: " + valueLimit)

// readObjects reads JSON objects that follow each other, as `ringkv export` writes them.
func (r *Reader) readObjects(text *bufio.Reader, yield func(Row) bool) error {
	o := objects{Reader: r, yield: yield}
	end, err := readSequence(text, o.add)
	if err != nil {
		return err
	}
	o.noteBase64()
	if o.exported && !r.AsData {
		yield(Row{Line: end, Err: errors.New(missingEnd)})
	}
	return nil
}

// readSequence calls each for JSON values that follow each other, and returns the line of their end.
func readSequence(text *bufio.Reader, each valueFunc) (end int, err error) {
	if begin, _ := text.Peek(text.Size()); !hasObjectPerLine(begin) {
		return readStream(text, each)
	}
	return readLines(text, each)
}

// hasObjectPerLine reports false if the first object is spread over lines, as jq prints it, or shares its line with the next one.
func hasObjectPerLine(begin []byte) bool {
	begin = bytes.TrimLeft(begin, jsonSpace)
	line, _, _ := bytes.Cut(begin, []byte{'\n'})
	var first json.RawMessage
	if json.NewDecoder(bytes.NewReader(begin)).Decode(&first) != nil {
		return string(bytes.TrimSpace(line)) != "{"
	}
	return len(first) <= len(line) && !bytes.HasPrefix(bytes.TrimSpace(line[len(first):]), []byte("{"))
}

// readStream calls each for all values, and returns the last line. Unlike readLines it cannot go on after malformed JSON.
func readStream(text *bufio.Reader, each valueFunc) (end int, err error) {
	e := newElements(text)
	if err := e.values(each); err != nil {
		return 0, err
	}
	return e.line(), e.end()
}

// readLines calls each for all lines that are not empty, and returns the line behind them.
func readLines(text *bufio.Reader, each valueFunc) (end int, err error) {
	for line := 1; ; line++ {
		b, err := readLine(text)
		if errors.Is(err, io.EOF) && len(b) == 0 {
			return line, nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, atLine(line, err)
		}
		b = bytes.TrimPrefix(b, []byte(byteOrderMark)) // files were joined
		if len(bytes.TrimSpace(b)) > 0 && !each(line, b) {
			return 0, errStopped
		}
	}
}

// readLine returns the next line, which the caller may keep. Errors: io.EOF, also with the last line if it does not end.
func readLine(text *bufio.Reader) ([]byte, error) {
	var line []byte
	for {
		part, err := text.ReadSlice('\n')
		line = append(line, part...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line, err
		}
		if len(line) > maxLineBytes {
			return nil, errLongLine
		}
	}
}
