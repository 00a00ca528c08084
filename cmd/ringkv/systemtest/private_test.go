package systemtest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestNewDataDirectoryIsPrivate(t *testing.T) {
	t.Parallel()
	f, _ := startCluster(t, 1)
	c := f.client()
	defer c.Close()
	if _, err := c.Put(t.Context(), "secret", []byte("1")); err != nil {
		t.Fatal(err)
	}
	if err := f.nodes[0].stop(); err != nil {
		t.Fatal(err)
	}
	checkPrivate(t, f.nodes[0].dir)
}

// checkPrivate fails if other users have any permission on dir or on something in it.
func checkPrivate(t *testing.T, dir string) {
	t.Helper()
	eachFile(t, dir, func(path string, mode fs.FileMode) error {
		if mode&0o077 != 0 {
			t.Errorf("%s has mode %v", path, mode)
		}
		return nil
	})
}

// openToAll lets all users read dir and everything in it, as released builds did with some of it.
func openToAll(t *testing.T, dir string) {
	t.Helper()
	eachFile(t, dir, func(path string, mode fs.FileMode) error { return os.Chmod(path, mode|0o055) })
}

// eachFile visits dir and everything in it. A running node may remove files meanwhile.
func eachFile(t *testing.T, dir string, visit func(path string, mode fs.FileMode) error) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist) && path != dir:
			return nil
		case err != nil:
			return err
		}
		return visit(path, info.Mode())
	})
	if err != nil {
		t.Fatal(err)
	}
}
