//go:build unix && !linux

package disk

import "syscall"

func available(st *syscall.Statfs_t) int64 { return int64(st.Bavail) * int64(st.Bsize) }
