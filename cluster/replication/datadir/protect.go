package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Protect takes from other users all permissions on a node's files, some of which builds up to 0.2.0 created readable for all. It
// does the same with dir itself, unless dir belongs to another user, as a mounted volume may, or has files that are not the node's.
// It goes on after an error, and returns the first one.
func Protect(dir string) error {
	entries, err := os.ReadDir(dir)
	dedicated := err == nil
	for _, e := range entries {
		switch {
		case isOwn(e.Name()):
			err = cmp.Or(err, protectAll(filepath.Join(dir, e.Name())))
		case e.Name() != "lost+found":
			dedicated = false
		}
	}
	if dedicated {
		_ = protect(dir) // what it contains is protected without that
	}
	if err != nil {
		return fmt.Errorf("make the data private: %w", err)
	}
	return nil
}

// isOwn reports whether a node creates an entry of this name in its data directory.
func isOwn(name string) bool {
	switch strings.TrimSuffix(name, ".tmp") {
	case identityFile, "forming.json", RaftLog(""), Engine(""), Changes(""), Snapshots(""), Replaced(""), Damaged(""):
		return true
	}
	return false
}

// protectAll protects a file, or a directory with its contents. It follows a link only at the top: log/ may be on another disk.
func protectAll(top string) error {
	top, err := filepath.EvalSymlinks(top)
	if err != nil {
		return err
	}
	var first error
	_ = filepath.WalkDir(top, func(path string, e fs.DirEntry, err error) error {
		if e != nil && e.Name() == "lost+found" {
			return fs.SkipDir // of a mounted file system; it belongs to root
		}
		if err == nil && e.Type() != fs.ModeSymlink {
			err = protect(path)
		}
		if first == nil && !errors.Is(err, fs.ErrNotExist) {
			first = err
		}
		return nil
	})
	return first
}

func protect(path string) error {
	const others = 0o077
	info, err := os.Stat(path)
	if err != nil || info.Mode()&others == 0 || info.Mode()&fs.ModeSticky != 0 { // a sticky directory is shared, as /tmp
		return err
	}
	return os.Chmod(path, info.Mode()&^others)
}
