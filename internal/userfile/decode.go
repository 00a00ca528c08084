package userfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrEncoding is returned when a text has bytes that are invalid in the encoding from which it is converted.
var ErrEncoding = errors.New("the text is not valid in this encoding")

// ErrZeroByte is returned when a text has a zero byte where none belongs.
var ErrZeroByte = errors.New("it has a zero byte, so it is either no text or UTF-16 without a byte-order mark: save it as UTF-8")

// NewTextReader returns the text of in as UTF-8. It is the only place where the bytes of a user's file become text.
//
// A byte-order mark of UTF-8 or UTF-16 decides the encoding, and is removed. Without one, the encoding is unmarked, which is
// encoding.Nop for UTF-8. Nothing is guessed. UTF-8 passes unchanged, even if it is invalid. Any other encoding ends with ErrEncoding
// at its first invalid character, after the text before that.
func NewTextReader(in io.Reader, unmarked encoding.Encoding) io.Reader {
	return transform.NewReader(in, strictDecoder{unicode.BOMOverride(unmarked.NewDecoder())})
}

// strictDecoder fails where a decoder of x/text would silently put U+FFFD for invalid bytes.
type strictDecoder struct{ transform.Transformer }

// Transform implements transform.Transformer.
func (d strictDecoder) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = d.Transformer.Transform(dst, src, atEOF)
	if bytes.HasSuffix(src[:nSrc], dst[:nDst]) { // the bytes were only copied, so a U+FFFD among them is the file's own
		return nDst, nSrc, err
	}
	if at := bytes.Index(dst[:nDst], []byte(string(utf8.RuneError))); at >= 0 {
		return at, nSrc, ErrEncoding
	}
	return nDst, nSrc, err
}

// Decode returns the text of a whole file as NewTextReader does, with UTF-8 for a file without a mark. Errors: ErrEncoding, ErrZeroByte.
func Decode(file []byte) ([]byte, error) {
	text, err := io.ReadAll(NewTextReader(bytes.NewReader(file), encoding.Nop))
	if err != nil {
		return nil, fmt.Errorf("its byte-order mark says UTF-16, but %w: save it as UTF-8", err)
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, ErrZeroByte
	}
	return text, nil
}
