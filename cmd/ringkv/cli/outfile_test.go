//go:build unix

package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestTwoJobsWithOneFile(t *testing.T) {
	for name, failure := range map[string]error{"both succeed": nil, "the second fails": io.ErrUnexpectedEOF} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "file")
			file := OutFile{Name: path, MayReplace: func(io.Reader) error { return nil }}
			err := file.Write(t.Context(), func(w io.Writer) error {
				_, before := io.WriteString(w, "first")
				second := file.Write(t.Context(), func(w io.Writer) error {
					_, err := io.WriteString(w, "the job that began later")
					return errors.Join(err, failure)
				})
				if !errors.Is(second, failure) {
					t.Errorf("the second job: %v", second)
				}
				_, after := io.WriteString(w, " job")
				return errors.Join(before, after)
			})
			if err != nil {
				t.Errorf("the first job: %v", err)
			}
			if got, err := os.ReadFile(path); err != nil || string(got) != "first job" {
				t.Errorf("the file has %q, %v", got, err)
			}
			if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
				t.Errorf("files: %v, %v", left, err)
			}
		})
	}
}

func TestFileThatAppearsMeanwhileStays(t *testing.T) {
	file := OutFile{Name: filepath.Join(t.TempDir(), "file")}
	err := file.Write(t.Context(), func(io.Writer) error { return os.WriteFile(file.Name, []byte("foreign"), 0o600) })
	if got, _ := os.ReadFile(file.Name); err == nil || string(got) != "foreign" {
		t.Errorf("the file has %q: %v", got, err)
	}
}

func TestInterruptEndsWaitForPipe(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := (&OutFile{Name: pipe}).Write(ctx, func(io.Writer) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	reader, err := os.Open(pipe) // ends the goroutine that opens the pipe
	if err != nil || reader.Close() != nil {
		t.Fatal(err)
	}
}
