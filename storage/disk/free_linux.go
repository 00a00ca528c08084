package disk

import "syscall"

// available counts in Frsize. Bsize is only the preferred size of a write, which is 256 times as large on virtiofs.
func available(st *syscall.Statfs_t) int64 {
	return int64(st.Bavail) * int64(st.Frsize) //nolint:unconvert // Frsize has 32 bits on some systems
}
