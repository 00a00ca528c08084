package output

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
)

// Appender appends lines to a file. If the file was renamed or deleted, as logrotate does, it goes on with a new one. One goroutine at a
// time may use it, for example that of a Queue.
type Appender struct {
	path string
	file *os.File
	torn bool // the last line was not written completely

	reopenErr atomic.Pointer[error] // see Err
}

// Append opens a file, which only its owner can read if it is new.
func Append(path string) (*Appender, error) {
	info, err := os.Stat(path)
	if err == nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeDir) != 0 { // opening a pipe would wait for a reader
		return nil, fmt.Errorf("%s is no file: name one, or - for standard error", path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	a := &Appender{path: path}
	a.file, err = open(path)
	return a, err
}

func open(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
}

// Write implements io.Writer. p must consist of whole lines.
func (a *Appender) Write(p []byte) (int, error) {
	a.reopenErr.Store(new(a.reopen()))
	if a.torn {
		if _, err := a.file.WriteString("\n"); err != nil {
			return 0, err
		}
		a.torn = false
	}
	n, err := a.file.Write(p)
	a.torn = err != nil && n > 0
	return n, err
}

// reopen opens the file again if its path leads elsewhere now. If that fails, the old file stays in use.
func (a *Appender) reopen() error {
	now, err := os.Stat(a.path)
	if old, statErr := a.file.Stat(); err == nil && statErr == nil && os.SameFile(now, old) {
		return nil
	}
	file, err := open(a.path)
	if err != nil {
		return err
	}
	_ = a.file.Close()
	a.file, a.torn = file, false
	return nil
}

// Err returns why the last Write had to use a file that was renamed or deleted, or nil. It may be called from any goroutine.
func (a *Appender) Err() error {
	if err := a.reopenErr.Load(); err != nil {
		return *err
	}
	return nil
}

// Close closes the file.
func (a *Appender) Close() error { return a.file.Close() }
