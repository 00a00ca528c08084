package datacmd

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// importInput is a file or a pipe that is read twice: to check it, and to write its keys.
type importInput struct {
	first io.Reader
	again *os.File // complete once first is at its end; nil for a pipe in a dry run
	close func()
}

// openImport opens a file, or standard input. The caller must call close.
func (a *app) openImport(ctx context.Context, name string, dryRun bool) (*importInput, error) {
	if name == cli.Stream {
		if stdin, ok := a.Stdin.(*os.File); ok && cli.IsWholeFile(stdin) {
			return &importInput{stdin, stdin, func() {}}, nil
		}
		return spool(ctx, io.NopCloser(a.Stdin), dryRun)
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	if cli.IsRegular(file) {
		return &importInput{file, file, func() { _ = file.Close() }}, nil
	}
	return spool(ctx, file, dryRun)
}

// spool copies a pipe to a temporary file while it is checked, so that a wrong input is refused before it fills the disk. It closes pipe.
func spool(ctx context.Context, pipe io.ReadCloser, dryRun bool) (*importInput, error) {
	// A read cannot be cancelled, so a goroutine does it.
	checked, unchecked := io.Pipe()
	stop := context.AfterFunc(ctx, func() { unchecked.CloseWithError(context.Cause(ctx)) })
	closePipes := func() {
		stop()
		_, _ = checked.Close(), pipe.Close()
	}
	in, copyTo := &importInput{first: checked, close: closePipes}, io.Writer(unchecked)
	if !dryRun {
		file, remove, err := createSpool()
		if err != nil {
			closePipes()
			return nil, err
		}
		in.again, copyTo = file, io.MultiWriter(spoolWriter{file}, unchecked)
		in.close = func() {
			closePipes()
			remove()
		}
	}
	go func() {
		_, err := io.Copy(copyTo, pipe)
		unchecked.CloseWithError(err)
	}()
	return in, nil
}

// createSpool returns a temporary file.
func createSpool() (file *os.File, remove func(), err error) {
	if file, err = os.CreateTemp("", "ringkv-import-"); err != nil {
		return nil, nil, &spoolError{err}
	}
	return file, cli.UnlinkEarly(file), nil
}

// spoolError is a failure of the temporary file, and not of the input.
type spoolError struct{ err error }

func (e *spoolError) Error() string {
	return fmt.Sprintf("nothing was written: the input is copied to %s first: set TMPDIR to a directory that is writable and has room for it: %v",
		os.TempDir(), e.err)
}

func (e *spoolError) Unwrap() error { return e.err }

type spoolWriter struct{ file *os.File }

// Write implements io.Writer.
func (w spoolWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if err != nil {
		return n, &spoolError{err}
	}
	return n, nil
}
