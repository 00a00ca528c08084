// Package userfile handles the files that users name, which people and other programs write, on any file system.
//
// It turns their bytes into text (NewTextReader, Decode), and splits that into lines or PEM blocks. It reads small files whole: settings,
// transactions, secrets, tokens and certificates. It refuses one that is too long, and never cuts one off. Fault decides when to report a
// file that has become unusable, and SyncDir makes a new file durable. What the text means is the caller's business.
package userfile

import (
	"errors"
	"fmt"
	"io"
	"os"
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
