package disk_test

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/storage/disk"
)

func TestLock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "LOCK")
	first, err := disk.LockFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := disk.LockFile(path); !errors.Is(err, disk.ErrLocked) {
		t.Fatalf("second lock: got %v, want ErrLocked", err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := disk.LockFile(path)
	if err != nil {
		t.Fatalf("after Close: %v", err)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}
