package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// pausingReader is standard output with a slow program behind it, in virtual time.
type pausingReader struct {
	got     bytes.Buffer
	pause   time.Duration // before the first write
	perByte time.Duration
	fail    func() error // called at each write; may be nil
}

func (r *pausingReader) Write(p []byte) (int, error) {
	time.Sleep(r.pause + time.Duration(len(p))*r.perByte)
	r.pause = 0
	if r.fail != nil {
		if err := r.fail(); err != nil {
			return 0, err
		}
	}
	return r.got.Write(p)
}

// writePieces writes 64 numbered lines of 64 KiB, and returns them and the longest time that a write took.
func writePieces(w io.Writer) (all string, longest time.Duration, err error) {
	var text strings.Builder
	for i := 0; i < 64 && err == nil; i++ {
		piece, began := fmt.Sprintf("%65535d\n", i), time.Now()
		_, err = io.WriteString(w, piece)
		text.WriteString(piece)
		longest = max(longest, time.Since(began))
	}
	return text.String(), longest, err
}

func TestBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		reader         pausingReader
		noDir, hasFile bool
		longest        time.Duration // of a write
	}{
		"a reader that keeps up needs no file": {reader: pausingReader{pause: 4 * time.Second, perByte: 500 * time.Nanosecond}, longest: 5 * time.Second},
		"a reader that pauses":                 {reader: pausingReader{pause: time.Hour}, hasFile: true, longest: backlogPatience},
		"a reader that catches up midway":      {reader: pausingReader{pause: 6 * time.Second}, hasFile: true, longest: backlogPatience},
		"without TMPDIR writes wait":           {reader: pausingReader{pause: time.Hour}, noDir: true, longest: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			if c.noDir {
				t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
			}
			synctest.Test(t, func(t *testing.T) {
				var want string
				err := WithBacklog(t.Context(), &c.reader, 0, func(w io.Writer) (err error) {
					var longest time.Duration
					want, longest, err = writePieces(w)
					if hasFile := w.(*backlog).file != nil; longest > c.longest || hasFile != c.hasFile {
						t.Errorf("a write took %v; file: %v", longest, hasFile)
					}
					return err
				})
				if err != nil || c.reader.got.String() != want {
					t.Errorf("%d of %d bytes, or in another order: %v", c.reader.got.Len(), len(want), err)
				}
			})
		})
	}
}

// Output that is left in the backlog makes the command fail.
func TestBacklogThatIsNotDelivered(t *testing.T) {
	for _, want := range []error{syscall.ENOSPC, context.Canceled} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			reader := &pausingReader{pause: time.Hour, fail: func() error {
				if interrupt(); want == context.Canceled {
					return nil
				}
				return want
			}}
			err := WithBacklog(ctx, reader, 0, func(w io.Writer) error {
				_, _, err := writePieces(w)
				return err
			})
			if !errors.Is(err, want) || reader.got.Len() > 64<<10 {
				t.Errorf("%v after %d bytes, want %v", err, reader.got.Len(), want)
			}
		})
	}
}
