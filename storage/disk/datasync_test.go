package disk_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/storage/disk"
)

func TestSync(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString("x"); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(disk.Sync(f), f.Close()); err != nil {
		t.Fatal(err)
	}
	if err := disk.Sync(f); err == nil {
		t.Error("a closed file was synced")
	}
}

// BenchmarkSync appends 4 KiB and syncs, as a log does.
func BenchmarkSync(b *testing.B) {
	f, err := os.Create(filepath.Join(b.TempDir(), "f"))
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	page := make([]byte, 4096)
	for b.Loop() {
		if _, err := f.Write(page); err != nil {
			b.Fatal(err)
		}
		if err := disk.Sync(f); err != nil {
			b.Fatal(err)
		}
	}
}
