package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/userfile"
)

// IsStdout reports whether a file name leads to standard output, as /dev/stdout does.
func (a *App) IsStdout(name string) bool {
	stdout, ok := output.Unguarded(a.Stdout).(*os.File)
	if !ok {
		return false
	}
	own, err := stdout.Stat()
	return err == nil && isFile(name, own)
}

func isFile(name string, want fs.FileInfo) bool {
	info, err := os.Stat(name)
	return err == nil && os.SameFile(info, want)
}

// IsInside reports whether ToFile would write a name in a directory, or below it.
func IsInside(name, dir string) bool {
	want, err := os.Stat(dir)
	if err != nil {
		return false
	}
	parent, _ := filepath.Split(followLinks(name))
	for parent = cmp.Or(parent, "./"); !isFile(parent, want); parent += "../" { // Dir would disregard links
		if info, err := os.Stat(parent); err != nil || isFile(parent+"../", info) {
			return false
		}
	}
	return true
}

// ToFile has write fill the file with a name. It follows symbolic links. A regular file is replaced only once the new one is
// complete and durable; a pipe or a device gets the bytes as they come.
func ToFile(ctx context.Context, name string, write func(io.Writer) error) error {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return ReplaceFile(followLinks(name), write)
	case err != nil:
		return err
	}
	// A link in /proc may lead to a regular file that has no path.
	if path := followLinks(name); info.Mode().IsRegular() && isFile(path, info) {
		return ReplaceFile(path, write)
	}
	return writeInPlace(ctx, name, info.Mode(), write)
}

// followLinks returns the path that a symbolic link leads to. Unlike filepath.EvalSymlinks it accepts one that does not exist yet.
func followLinks(path string) string {
	const maxLinks = 255 // more than any system follows
	for range maxLinks {
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			dir, _ := filepath.Split(path)
			target = dir + target // Join would resolve ".." without regard to links
		}
		path = target
	}
	return path
}

// ReplaceFile writes a temporary file that only its owner can read, and renames it. Its name is unique, so of several jobs with one
// path each leaves a complete file.
func ReplaceFile(path string, write func(io.Writer) error) error {
	dir, base := filepath.Split(path)
	dir = cmp.Or(dir, ".")
	f, err := os.CreateTemp(dir, base+".*.incomplete")
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := userfile.SyncDir(dir); err != nil {
		return fmt.Errorf("%s is written, but a crash may undo that: %w", path, err)
	}
	return nil
}

func writeInPlace(ctx context.Context, name string, mode fs.FileMode, write func(io.Writer) error) error {
	// Opening a pipe blocks until it has a reader.
	f, err := routine.Await(ctx, func() (*os.File, error) { return os.OpenFile(name, os.O_WRONLY|os.O_TRUNC, 0) })
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = f.Close() }) // ends a write to a pipe that nobody reads
	err = write(f)
	if !stop() {
		return context.Cause(ctx)
	}
	if onDisk := mode&(fs.ModeNamedPipe|fs.ModeCharDevice) == 0; err == nil && onDisk {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// UnlinkEarly returns the function that closes and deletes a temporary file. Where an open file can lose its name, it does so now, so that
// a killed process leaves no data behind.
func UnlinkEarly(file *os.File) (remove func()) {
	if os.Remove(file.Name()) == nil {
		return func() { _ = file.Close() }
	}
	return func() { _, _ = file.Close(), os.Remove(file.Name()) }
}
