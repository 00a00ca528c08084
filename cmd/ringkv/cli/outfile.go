package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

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

// IsInside reports whether an OutFile would write a name in a directory, or below it.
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

// OutFile is a file to which a command writes its result. It holds the rule for all commands: existing data is replaced only if it is
// the command's own earlier result, or with --overwrite.
type OutFile struct {
	Name string
	// MayReplace returns nil if existing data is the command's own earlier result. Otherwise its error says what the data is, as in
	// "it is no backup". If MayReplace is nil, no data is replaced.
	MayReplace func(existing io.Reader) error

	overwrite *bool // nil if the command has no such flag
}

// AddOverwrite gives a command the flag --overwrite for this file.
func (f *OutFile) AddOverwrite(cmd *cobra.Command) {
	f.overwrite = cmd.Flags().Bool("overwrite", false, "replace an existing file, whatever it contains")
}

// Check returns an error if Write would refuse the file. A command calls it to fail before long work.
func (f *OutFile) Check() error {
	if f.overwrite != nil && *f.overwrite {
		return nil
	}
	info, err := os.Stat(f.Name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !storesData(info.Mode()):
		return nil
	}
	file, err := os.Open(f.Name)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	existing := bufio.NewReader(file)
	switch _, err := existing.Peek(1); {
	case errors.Is(err, io.EOF): // an empty file, as from mktemp, has nothing to lose
		return nil
	case err != nil:
		return err
	case f.MayReplace == nil:
		return f.refusal(f.Name + " exists")
	}
	if err := f.MayReplace(existing); err != nil {
		return f.refusal(fmt.Sprintf("%s exists, and %v", f.Name, err))
	}
	return nil
}

func (f *OutFile) refusal(reason string) error {
	remedy := "move it away, or use another name"
	if f.overwrite != nil {
		remedy += ". If you no longer need it, add --overwrite"
	}
	return &CodedError{Code: ExitUsage, Err: fmt.Errorf("%s: %s", reason, remedy)}
}

// storesData reports whether a file keeps what is written to it, as a regular file or a disk does.
func storesData(mode fs.FileMode) bool {
	return mode&(fs.ModeNamedPipe|fs.ModeCharDevice|fs.ModeSocket) == 0
}

// Write has write fill the file. It follows symbolic links. A regular file is replaced only once the new one is complete and durable;
// a pipe or a device gets the bytes as they come.
func (f *OutFile) Write(ctx context.Context, write func(io.Writer) error) error {
	if err := f.Check(); err != nil {
		return err
	}
	info, err := os.Stat(f.Name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f.replace(followLinks(f.Name), write)
	case err != nil:
		return err
	}
	// A link in /proc may lead to a regular file that has no path.
	if path := followLinks(f.Name); info.Mode().IsRegular() && isFile(path, info) {
		return f.replace(path, write)
	}
	return writeInPlace(ctx, f.Name, info.Mode(), write)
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

// replace writes a temporary file that only its owner can read, and renames it. Its name is unique, so of several jobs with one
// path each leaves a complete file.
func (f *OutFile) replace(path string, write func(io.Writer) error) error {
	dir, base := filepath.Split(path)
	dir = cmp.Or(dir, ".")
	temp, err := os.CreateTemp(dir, base+".*.incomplete")
	if err != nil {
		return err
	}
	if err = write(temp); err == nil {
		err = temp.Sync()
	}
	if err = errors.Join(err, temp.Close()); err == nil {
		err = f.Check() // writing may take hours, in which another file may have got the name
	}
	if err == nil {
		err = os.Rename(temp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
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
	if err == nil && storesData(mode) {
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
