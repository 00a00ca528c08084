//go:build unix

package userfile_test

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/internal/userfile"
)

func TestOnlyAnUnsupportedSyncIsIgnored(t *testing.T) {
	for errno, ignored := range map[syscall.Errno]bool{syscall.EINVAL: true, syscall.ENOTSUP: true, syscall.EIO: false, syscall.ENOSPC: false} {
		if err := userfile.IgnoreUnsupportedSync(&fs.PathError{Op: "sync", Err: errno}); (err == nil) != ignored {
			t.Errorf("%v becomes %v", errno, err)
		}
	}
	if err := userfile.SyncDir(t.TempDir()); err != nil {
		t.Error(err)
	}
	if err := userfile.SyncDir(filepath.Join(t.TempDir(), "gone")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing directory: %v", err)
	}
}
