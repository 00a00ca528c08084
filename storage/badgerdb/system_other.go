//go:build !linux

package badgerdb

import "os"

// dataEnd returns size: only on Linux are the holes of a file skipped.
func dataEnd(_ *os.File, size int64) int64 { return size }
