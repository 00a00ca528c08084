package archive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"regexp"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/internal/routine"
)

// endBytes is more than manifestEnd matches, and less than any complete file has.
const endBytes = 200

// manifestEnd matches the end of a complete file: the checksum in its manifest, and the counts that follow it.
var manifestEnd = regexp.MustCompile(`"sha256":"[0-9a-f]{64}"[^{}]*}$`)

var errNoEnd = errors.New("it is cut, or its end is damaged")

// checkEnds returns a *FileError if one of the files is cut or unreadable.
func (a *Archive) checkEnds(ctx context.Context, files []File) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readAhead)
	for _, f := range files {
		if ctx.Err() != nil {
			break
		}
		g.Go(func() error {
			if err := a.checkEnd(ctx, f); err != nil {
				return &FileError{Name: f.Name, Err: err}
			}
			return nil
		})
	}
	return g.Wait()
}

// checkEnd reads the last bytes of a file. Those of an encrypted one look random, so only its size is checked.
func (a *Archive) checkEnd(ctx context.Context, f File) error {
	if f.Size <= endBytes {
		return errNoEnd
	} else if a.cipher != nil {
		return nil
	}
	for {
		end, err := readEnd(ctx, a.target, f, endBytes)
		switch {
		case err == nil && !manifestEnd.Match(end):
			return errNoEnd
		case err == nil, isDamage(err), errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
			return err
		case !routine.Sleep(ctx, time.Minute): // an outage of the target says nothing about the file
			return ctx.Err()
		}
	}
}

// readEnd returns the last n bytes of a file.
func readEnd(ctx context.Context, t Target, f File, n int64) ([]byte, error) {
	in, err := openAt(ctx, t, f.Name, max(f.Size-n, 0))
	if err != nil {
		return nil, targetError{err}
	}
	defer in.Close()
	end, err := io.ReadAll(io.LimitReader(in, n))
	return end, asTargetError(err)
}

// replaceBase makes a full backup due, and reports no moment until that is stored.
func (w *writer) replaceBase(cause error) {
	w.Logger.Warn("a file that the newest restore points need has failed its check, so a full backup follows", "error", cause)
	w.provisional, w.fullDue = w.since != nil, time.Time{}
}
