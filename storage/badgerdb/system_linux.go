package badgerdb

import (
	"errors"
	"os"
	"syscall"
)

// Constants of lseek(2) that package syscall lacks.
const (
	seekData = 3
	seekHole = 4
)

// dataEnd returns an offset after which a file has only a hole, so that it need not be read. If a file system returned a wrong
// offset, Badger would find commits that checkLogs did not find, and Open would fail.
func dataEnd(f *os.File, size int64) int64 {
	for end := int64(0); ; {
		start, err := f.Seek(end, seekData)
		if errors.Is(err, syscall.ENXIO) {
			return end
		}
		if err != nil {
			return size // the file system does not support it
		}
		if end, err = f.Seek(start, seekHole); err != nil {
			return size
		}
	}
}
