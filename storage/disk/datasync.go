// Package disk has the operations on a node's files that depend on the operating system. It syncs files and directories, replaces a file
// atomically, locks a directory against other processes, and measures free space.
//
// A sync that the file system refuses is an error. Package userfile is more lenient, for the directories that users name.
package disk

import "os"

// Sync makes everything written to f durable. Other goroutines run meanwhile, however long the disk takes.
func Sync(f *os.File) error { return syncData(f) }

// StartWrite asks the system to start writing f to the disk. It does not wait, and guarantees nothing.
func StartWrite(f *os.File) { startWrite(f) }
