// Package tmpfs puts the temporary directories of tests into memory. It suits tests in virtual time, where an fsync takes real time and
// proves nothing.
package tmpfs

import (
	"os"

	"github.com/ringkv/ringkv/storage/disk"
)

const (
	dir       = "/dev/shm"
	leastFree = 2 << 30 // containers have only 64 MiB there
)

// Use makes t.TempDir create its directories in memory, if the system has enough space there and TMPDIR is not set. TestMain calls it.
func Use() {
	if free, err := disk.FreeBytes(dir); err != nil || free < leastFree || os.Getenv("TMPDIR") != "" {
		return
	}
	_ = os.Setenv("TMPDIR", dir) // the name and the value are valid
	_ = os.Unsetenv("GOTMPDIR")  // t.TempDir would prefer it
}
