// Package userfile reads small files as people save them: settings, transactions, secrets, tokens and certificates.
//
// It refuses a file that is too long, and never cuts one off. It does not interpret the text.
package userfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"
)

// TooLongError is returned when an input has more bytes than its limit.
type TooLongError struct {
	Limit int64
	Size  int64 // 0 if it is not known
}

func (e *TooLongError) Error() string {
	return fmt.Sprintf("it is larger than %d bytes: check that it is the right file", e.Limit)
}

// ReadAll returns the rest of in, unchanged. It refuses a regular file that is longer than limit without reading it, and any other input
// at the first byte beyond limit. Errors: *TooLongError, and those of in.
func ReadAll(in io.Reader, limit int64) ([]byte, error) {
	if size := remaining(in); size > limit {
		return nil, &TooLongError{Limit: limit, Size: size}
	}
	b, err := io.ReadAll(io.LimitReader(in, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(b)) > limit {
		return nil, &TooLongError{Limit: limit}
	}
	return b, nil
}

// remaining returns how many bytes are left in a regular file, and 0 for other inputs.
func remaining(in io.Reader) int64 {
	f, ok := in.(*os.File)
	if !ok {
		return 0
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return 0
	}
	at, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0
	}
	return info.Size() - at
}

// Read returns the text of a file of at most limit bytes, as Decode does. Its errors name the file.
func Read(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := ReadAll(f, limit)
	if err == nil {
		text, err = Decode(text)
	}
	if err != nil && !errors.As(err, new(*os.PathError)) {
		err = &os.PathError{Op: "read", Path: path, Err: err}
	}
	return text, err
}

const byteOrderMark = "\ufeff"

// Decode converts UTF-16, which Windows programs often write, to UTF-8, and removes a byte-order mark. UTF-16 without a mark is recognised
// if it begins with two characters of Latin-1. Other text is returned unchanged.
func Decode(text []byte) ([]byte, error) {
	zeroAt := func(i int) bool { return i < len(text) && text[i] == 0 }
	switch {
	case bytes.HasPrefix(text, []byte("\xff\xfe")), zeroAt(1) && zeroAt(3) && !zeroAt(0):
		return decodeUTF16(text, binary.LittleEndian)
	case bytes.HasPrefix(text, []byte("\xfe\xff")), zeroAt(0) && zeroAt(2) && !zeroAt(1):
		return decodeUTF16(text, binary.BigEndian)
	}
	return bytes.TrimPrefix(text, []byte(byteOrderMark)), nil
}

func decodeUTF16(text []byte, order binary.ByteOrder) ([]byte, error) {
	if len(text)%2 != 0 {
		return nil, errors.New("the text is incomplete UTF-16: save it as UTF-8")
	}
	decoded := make([]byte, 0, len(text)/2)
	for ; len(text) > 0; text = text[2:] {
		r := rune(order.Uint16(text))
		if utf16.IsSurrogate(r) {
			var low rune
			if len(text) > 2 {
				text = text[2:]
				low = rune(order.Uint16(text))
			}
			if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
				return nil, errors.New("the text is invalid UTF-16: save it as UTF-8")
			}
		}
		decoded = utf8.AppendRune(decoded, r)
	}
	return bytes.TrimPrefix(decoded, []byte(byteOrderMark)), nil
}
