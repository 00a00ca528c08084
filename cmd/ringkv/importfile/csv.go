package importfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// csvReader splits a table into records, as spreadsheets write them (RFC 4180). Unlike encoding/csv it keeps the line breaks in quoted
// cells as they are, takes any line end, and goes on after a malformed record.
type csvReader struct {
	dialect
	in   *bufio.Reader
	line int // of the next byte
	left int // how many more bytes the record may have

	written bytes.Buffer // the last record as the file has it, up to maxWritten bytes
}

// dialect is how a table is written.
type dialect struct {
	comma      byte
	spaceAfter bool // spaces after a separator are layout
	padded     bool // so are all other spaces around a cell
}

// maxCells bounds the memory for a record. Spreadsheets have at most 16,384 columns.
const maxCells = 1 << 16

// errUnclosed is fatal: the rest of the file would be one cell.
var errUnclosed = errors.New("the quote that begins here is never closed")

// errCell is a malformed record. The reader goes on with the next line.
type errCell string

func (e errCell) Error() string { return string(e) }

// read returns the cells of the next record and the line where it begins. Errors: io.EOF, errCell; other errors are fatal.
func (c *csvReader) read() (cells []string, line int, err error) {
	line = c.line
	if _, err := c.in.Peek(1); err != nil {
		return nil, line, err
	}
	if mark, _ := c.in.Peek(len(byteOrderMark)); string(mark) == byteOrderMark { // files were joined
		_, _ = c.in.Discard(len(mark))
	}
	c.left = maxLineBytes
	c.written.Reset()
	for len(cells) < maxCells {
		cell, last, err := c.cell(c.padded || c.spaceAfter && len(cells) > 0)
		if err != nil {
			return nil, line, err
		}
		if cells = append(cells, cell); last {
			return cells, line, nil
		}
	}
	return nil, line, fmt.Errorf("the row has more than %d cells", maxCells)
}

// cell reads a cell and what ends it. last says that the record ends too.
func (c *csvReader) cell(skipSpaces bool) (cell string, last bool, err error) {
	b, err := c.nextAfter(skipSpaces)
	if err != nil {
		return "", true, ignoreEOF(err)
	}
	if b == '"' {
		if cell, err = c.quoted(); err != nil {
			return "", true, err
		}
		if b, err = c.nextAfter(c.spaceAfter); err != nil {
			return cell, true, ignoreEOF(err)
		}
		if last = c.endsRecord(b); last || b == c.comma {
			return cell, last, nil
		}
		if err := c.skipLine(); err != nil {
			return "", true, err
		}
		return "", true, errCell(fmt.Sprintf("%q follows the closing quote of a cell: write quotes inside a cell twice", b))
	}
	var text []byte
	for ; err == nil && b != c.comma; b, err = c.next() {
		if last = c.endsRecord(b); last {
			break
		}
		text = append(text, b)
	}
	if c.padded {
		text = bytes.TrimRight(text, " ")
	}
	return string(text), last || err != nil, ignoreEOF(err)
}

// quoted reads the rest of a quoted cell.
func (c *csvReader) quoted() (string, error) {
	var text []byte
	for {
		b, err := c.next()
		if errors.Is(err, io.EOF) {
			return "", errUnclosed
		}
		if errors.Is(err, errLongLine) {
			return "", fmt.Errorf("%w, or %w", errUnclosed, err)
		}
		if err != nil {
			return "", err
		}
		if b == '"' {
			if next, _ := c.in.Peek(1); len(next) == 0 || next[0] != '"' {
				return string(text), nil
			}
			_, _ = c.in.Discard(1)
			c.keep(b)
		}
		text = append(text, b)
	}
}

// nextAfter returns the next byte, or with spaces the next that is no space.
func (c *csvReader) nextAfter(spaces bool) (byte, error) {
	for {
		if b, err := c.next(); err != nil || b != ' ' || !spaces {
			return b, err
		}
	}
}

func (c *csvReader) next() (byte, error) {
	if c.left--; c.left < 0 {
		return 0, errLongLine
	}
	b, err := c.in.ReadByte()
	if err != nil {
		return 0, err
	}
	if b == '\n' {
		c.line++
	}
	c.keep(b)
	return b, nil
}

// maxWritten bounds csvReader.written. A longer line of a listing has a value that is too large to be imported.
const maxWritten = 2 << 20

func (c *csvReader) keep(b byte) {
	if c.written.Len() < maxWritten {
		c.written.WriteByte(b)
	}
}

// endsRecord reports whether b is a line end, and reads the rest of it.
func (c *csvReader) endsRecord(b byte) bool {
	if b != '\r' {
		return b == '\n'
	}
	if next, _ := c.in.Peek(1); len(next) == 1 && next[0] == '\n' {
		_, _ = c.in.Discard(1)
	}
	c.line++
	return true
}

func (c *csvReader) skipLine() error {
	for {
		if b, err := c.next(); err != nil || c.endsRecord(b) {
			return ignoreEOF(err)
		}
	}
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
