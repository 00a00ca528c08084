//go:build !linux && !darwin

package badgerdb

import "os"

// openDirect opens a file. Only on Linux and macOS do its reads bypass the page cache.
func openDirect(path string) (*os.File, error) { return os.Open(path) }
