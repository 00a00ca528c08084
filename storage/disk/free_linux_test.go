package disk

import (
	"syscall"
	"testing"
)

func TestFreeBlocksAreFragments(t *testing.T) {
	virtiofs := syscall.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Bavail: 10}
	if got := available(&virtiofs); got != 10*4096 {
		t.Errorf("%d bytes are free, want %d", got, 10*4096)
	}
}
