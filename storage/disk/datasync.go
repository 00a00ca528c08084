// Package disk writes files and directories durably to the disk, and measures its free space.
package disk

import "os"

// Sync makes everything written to f durable. Other goroutines run meanwhile, however long the disk takes.
func Sync(f *os.File) error { return syncData(f) }

// StartWrite asks the system to start writing f to the disk. It does not wait, and guarantees nothing.
func StartWrite(f *os.File) { startWrite(f) }
