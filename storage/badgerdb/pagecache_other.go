//go:build !linux

package badgerdb

import "os"

// Only on Linux does the engine advise the page cache.

func noReadAhead(*os.File) {}
func noFaultAhead([]byte)  {}
