//go:build !linux

package badgerdb

import "os"

// noReadAhead does nothing: only on Linux does the engine advise the page cache.
func noReadAhead(*os.File) {}
