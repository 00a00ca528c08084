//go:build unix

package disk

import (
	"fmt"
	"syscall"
)

// FreeBytes returns the free bytes that a file system leaves to its ordinary users.
func FreeBytes(dir string) (int64, error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return 0, fmt.Errorf("measure free space of %s: %w", dir, err)
	}
	return available(&st), nil
}
