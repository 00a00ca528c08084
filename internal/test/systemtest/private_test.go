package systemtest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

func TestNewDataDirectoryIsPrivate(t *testing.T) {
	t.Parallel()
	f, _ := fleet.StartCluster(t, 1)
	c := f.Client()
	defer c.Close()
	if _, err := c.Put(t.Context(), "secret", []byte("1")); err != nil {
		t.Fatal(err)
	}
	if err := f.Nodes[0].Stop(); err != nil {
		t.Fatal(err)
	}
	checkPrivate(t, f.Nodes[0].Dir)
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

// openToAll lets all users read dir and everything in it, as builds up to 0.2.0 did with some of it.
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
