package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/userfile"
)

// IsWholeFile reports whether stream is a regular file at its beginning. It is also true for streams that are not an *os.File.
func IsWholeFile(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return true
	}
	at, err := f.Seek(0, io.SeekCurrent)
	return err == nil && at == 0 && IsRegular(f)
}

// Input reads standard input to its end. If ctx ends first, it returns the cause and leaves the read running, because a read
// cannot be cancelled. If there are more than limit bytes, the error is an *api.LimitError.
func (a *App) Input(ctx context.Context, limit int64) ([]byte, error) {
	return routine.Await(ctx, func() ([]byte, error) {
		b, err := userfile.ReadAll(a.Stdin, limit)
		if err != nil {
			return nil, AsLimitError("standard input", fmt.Errorf("standard input: %w", err))
		}
		return b, nil
	})
}

// AsLimitError returns an *api.LimitError if err says that an input is too long, and otherwise err.
func AsLimitError(what string, err error) error {
	if long := (*userfile.TooLongError)(nil); errors.As(err, &long) {
		return &api.LimitError{What: what, Limit: long.Limit, Actual: long.Size}
	}
	return err
}

// Stream is the argument that names standard input or output.
const Stream = "-"

// IsRegular reports whether a file can be read twice.
func IsRegular(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}
