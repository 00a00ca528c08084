package datadir_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
)

// create makes files, and directories for names that end with a slash, readable for all whatever the umask is.
func create(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(dir+"/"+name), 0o700)
		if !strings.HasSuffix(name, "/") {
			err = errors.Join(err, os.WriteFile(path, nil, 0o600))
		}
		if err := errors.Join(err, os.Chmod(path, 0o755)); err != nil {
			t.Fatal(err)
		}
	}
}

func wantMode(t *testing.T, want fs.FileMode, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != want {
			t.Errorf("%s has mode %o, want %o", name, got, want)
		}
	}
}

func TestProtect(t *testing.T) {
	dir, disk := t.TempDir(), t.TempDir()
	own := []string{"./", "node.json", "forming.json.tmp", "changes/", "changes/1", "snap/", "snap/a", "replaced/", "replaced/b"}
	create(t, dir, append(own, "lost+found/")...)
	create(t, disk, "log/", "log/1.seg", "other")
	for link, to := range map[string]string{"log": "log", "snap/link": "other"} {
		if err := os.Symlink(filepath.Join(disk, to), filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	if err := datadir.Protect(dir); err != nil {
		t.Fatal(err)
	}
	wantMode(t, 0o700, dir, append(own, "log", "log/1.seg")...)
	wantMode(t, 0o755, dir, "lost+found", "snap/link")
}

func TestProtectLeavesASharedDirectoryOpen(t *testing.T) {
	dir := t.TempDir()
	create(t, dir, "./", "notes.txt", "node.json", "changes/")
	if err := datadir.Protect(dir); err != nil {
		t.Fatal(err)
	}
	wantMode(t, 0o700, dir, "node.json", "changes")
	wantMode(t, 0o755, dir, ".", "notes.txt")
}
