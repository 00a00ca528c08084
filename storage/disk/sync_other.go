//go:build !linux

package disk

import "os"

// Sync makes everything written to f durable.
func Sync(f *os.File) error { return f.Sync() }

// StartWrite does nothing on this system.
func StartWrite(*os.File) {}
