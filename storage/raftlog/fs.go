package raftlog

import "io"

// FS is the file system of a Log. OS returns the real one. Package memfs has one in memory that simulates crashes.
type FS interface {
	// MkdirAll creates dir and its missing parents durably.
	MkdirAll(dir string) error
	// List returns the base names of dir's files in ascending order.
	List(dir string) ([]string, error)
	// Create creates an empty file. It fails if the file exists. The file is durable after File.Sync and SyncDir.
	Create(path string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(path string) (File, error)
	// Remove deletes a file. Before SyncDir, a crash may restore it.
	Remove(path string) error
	// SyncDir makes creations and removals in dir durable.
	SyncDir(dir string) error
	// Lock locks the file at path until the Closer is closed or the process ends. It returns disk.ErrLocked if the file is locked.
	Lock(path string) (io.Closer, error)
}

// File is an open segment, or the witness.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Sync makes the file's contents and size durable. After an error it is not known which part is durable.
	Sync() error
	Truncate(size int64) error
	Size() (int64, error)
}
