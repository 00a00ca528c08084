package importfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/ringkv/ringkv/internal/userfile"
)

// bufferBytes is how much of a file is looked at to recognise its format.
const bufferBytes = 64 << 10

const byteOrderMark = "\ufeff"

// decoded returns the text of a file in UTF-8 without a byte-order mark. A byte-order mark is more certain than the name of an encoding.
func (r *Reader) decoded() (*bufio.Reader, error) {
	raw := bufio.NewReaderSize(r.in, bufferBytes)
	begin, _ := raw.Peek(64) // the error comes again
	if err := checkText(begin); err != nil {
		return nil, err
	}
	enc, err := encodingOf(r.encoding)
	if err != nil {
		return nil, err
	}
	if enc != encoding.Nop && !bytes.HasPrefix(begin, []byte(byteOrderMark)) {
		if begin, _ = raw.Peek(bufferBytes); isWideUTF8(begin) {
			r.note("the file looks like UTF-8: if it is, leave out --encoding, which garbles its letters")
		}
	}
	text := bufio.NewReaderSize(userfile.NewTextReader(raw, enc), bufferBytes)
	if begin, _ = text.Peek(bufferBytes); hasZeroInFirstLine(begin) {
		return nil, fmt.Errorf("%w, or add --encoding utf-16le or utf-16be", userfile.ErrZeroByte)
	}
	return bufio.NewReaderSize(&validReader{in: text, line: 1}, bufferBytes), nil
}

// hasZeroInFirstLine reports whether the first line that is not blank has a zero byte. That line is a title, a header or JSON. Later
// lines may have cells with zero bytes, which are imported unchanged.
func hasZeroInFirstLine(begin []byte) bool {
	begin = bytes.TrimLeft(begin, jsonSpace)
	at := bytes.IndexAny(begin, "\x00\r\n")
	return at >= 0 && begin[at] == 0
}

// isWideUTF8 reports whether the beginning of a text is UTF-8 with letters beyond ASCII, which other encodings hardly ever are.
func isWideUTF8(begin []byte) bool {
	n := validBytes(begin)
	return !utf8.FullRune(begin[n:]) && utf8.RuneCount(begin[:n]) < n && bytes.IndexByte(begin, 0) < 0
}

// checkText refuses files that are no text.
func checkText(begin []byte) error {
	switch {
	case bytes.HasPrefix(begin, []byte("PK\x03\x04")), bytes.HasPrefix(begin, []byte("\xd0\xcf\x11\xe0")):
		return errors.New("this is no text, but perhaps a spreadsheet: save it as CSV (UTF-8)")
	case bytes.HasPrefix(begin, []byte("ringkv backup\n")) && bytes.ContainsFunc(begin, func(r rune) bool { return r < '\t' }):
		return errors.New("this is a backup: use ringkv restore")
	case bytes.HasPrefix(begin, []byte("\x1f\x8b")):
		return errors.New("the file is compressed: use zcat FILE | ringkv import -")
	case regexp.MustCompile(rdbPattern).Match(begin):
		return errors.New(rdbAdvice)
	case regexp.MustCompile(aofPattern).Match(begin):
		return errors.New("this belongs to an append-only file of Redis, which only Redis reads: " + redisAdvice)
	}
	return nil
}

// encodingOf returns the encoding of a text without a byte-order mark. UTF-8 needs no decoder, so validReader sees its invalid bytes.
func encodingOf(name string) (encoding.Encoding, error) {
	if name == "" || strings.EqualFold(name, "utf-8") || strings.EqualFold(name, "utf8") {
		return encoding.Nop, nil
	}
	return Encoding(name)
}

// Encoding returns the encoding with a name of the WHATWG's standard, such as windows-1252 or shift_jis.
func Encoding(name string) (encoding.Encoding, error) {
	enc, err := htmlindex.Get(name)
	if err != nil {
		return nil, fmt.Errorf("encoding %q is not known: use a name such as windows-1252, windows-1250, iso-8859-15, macintosh or shift_jis", name)
	}
	return enc, nil
}

// validReader passes on valid UTF-8, and fails at the first byte that is none.
type validReader struct {
	in   *bufio.Reader
	line int // that in has reached
	last []byte
}

// Read implements io.Reader.
func (v *validReader) Read(p []byte) (int, error) {
	_, err := v.in.Peek(utf8.UTFMax) // fewer only at the end
	b, _ := v.in.Peek(min(v.in.Buffered(), len(p)))
	if len(b) == 0 {
		if errors.Is(err, userfile.ErrEncoding) {
			err = &LineError{v.line, fmt.Errorf("%w: name another one with --encoding", err)}
		}
		return 0, err
	}
	n := validBytes(b)
	if n == 0 {
		if len(p) < utf8.UTFMax {
			return 0, io.ErrShortBuffer
		}
		return 0, v.invalid()
	}
	copy(p, b[:n])
	v.line += bytes.Count(b[:n], []byte{'\n'})
	v.last = append(v.last[:0], b[max(0, n-sampleBytes):n]...)
	_, err = v.in.Discard(n)
	return n, err
}

// validBytes returns the length of the part of b before the first byte that is no UTF-8, or before a character that is cut off.
func validBytes(b []byte) int {
	if utf8.Valid(b) {
		return len(b)
	}
	n := 0
	for {
		r, size := utf8.DecodeRune(b[n:])
		if r == utf8.RuneError && size <= 1 {
			return n
		}
		n += size
	}
}

// sampleBytes is how much text the error for another encoding shows on either side.
const sampleBytes = 24

// invalid returns the error for the next bytes. It shows the word as it reads in the most common other encoding.
func (v *validReader) invalid() error {
	next, _ := v.in.Peek(min(sampleBytes, v.in.Buffered()))
	letter := func(c byte) bool { return c >= utf8.RuneSelf || unicode.IsLetter(rune(c)) || unicode.IsDigit(rune(c)) }
	from, to := len(v.last), 0
	for from > 0 && letter(v.last[from-1]) {
		from--
	}
	for to < len(next) && letter(next[to]) {
		to++
	}
	word := append(bytes.Clone(v.last[from:]), next[:to]...)
	guess, _ := charmap.Windows1252.NewDecoder().Bytes(word) // nil after an error
	return &LineError{v.line, fmt.Errorf("%+q is not UTF-8. If it reads %s, the file is in windows-1252: add --encoding windows-1252. "+
		"Otherwise name its encoding, such as windows-1250 or shift_jis", word, guess)}
}
