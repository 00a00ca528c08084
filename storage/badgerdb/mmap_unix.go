//go:build unix

package badgerdb

import (
	"os"
	"syscall"
)

func mapFile(f *os.File, size int) ([]byte, error) {
	return syscall.Mmap(int(f.Fd()), 0, size, syscall.PROT_READ, syscall.MAP_SHARED)
}

func mapMemory(size int) ([]byte, error) {
	return syscall.Mmap(-1, 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
}

func unmap(data []byte) { _ = syscall.Munmap(data) } // fails only for an address that is not mapped

func pread(f *os.File, b []byte, at int64) (int, error) { return syscall.Pread(int(f.Fd()), b, at) }
