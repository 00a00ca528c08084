package badgerdb

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
)

// peekCheckBytes has Peek verify only the newest table. Reads verify the blocks that they need.
const peekCheckBytes = 1

// Peek calls read with a view of the engine in dir, and changes no file there. So the build that wrote the directory can still open it.
//
// An open converts and repairs files, so Peek opens a stand-in in the directory scratch, which it removes again. Tables are never
// written in place, so the stand-in only links to them, and needs little space.
func Peek(dir, scratch string, read func(engine.View) error) (err error) {
	fs := newOSFS()
	lock, err := fs.Lock(filepath.Join(dir, lockName))
	if err != nil {
		return fmt.Errorf("open engine: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch), lock.Close()) }()
	if err := makeStandIn(fs, dir, scratch); err != nil {
		return fmt.Errorf("open engine: %w", err)
	}
	e := &Engine{dir: scratch, fs: fs}
	if e.lock, err = fs.Lock(filepath.Join(scratch, lockName)); err != nil {
		return fmt.Errorf("open engine: %w", err)
	}
	defer func() { err = errors.Join(err, e.closeFiles()) }()
	c := Config{Dir: scratch, Salvage: true, CheckBytes: peekCheckBytes, Logger: slog.New(slog.DiscardHandler)}
	if err := e.openFiles(c); err != nil {
		return fmt.Errorf("open engine: %w", err)
	}
	v := e.view()
	defer v.Close()
	return read(v)
}

// makeStandIn fills the directory to with links to the tables in from, and with copies of its other files.
func makeStandIn(fs fileSystem, from, to string) error {
	from, err := filepath.Abs(from)
	if err != nil {
		return err
	}
	files, err := listFiles(fs, from)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(to), fs.MkdirAll(to)); err != nil { // a crash may have left one
		return err
	}
	for _, e := range entries {
		source, target := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		switch {
		case e.IsDir(), slices.Contains(files.unused, e.Name()):
		case filepath.Ext(source) == tableSuffix:
			err = os.Symlink(source, target)
		default:
			err = copyFile(fs, source, target)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func copyFile(fs fileSystem, from, to string) error {
	content, err := fs.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, content, 0o600)
}
