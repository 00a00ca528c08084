package badgerdb

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"syscall"

	"github.com/ringkv/ringkv/storage/engine"
)

// checkTables checks the manifest and all tables in it. It returns the number of the last commit in the tables.
func checkTables(fs fileSystem, dir string) (uint64, error) {
	listed, err := readManifest(fs, dir)
	if err != nil {
		return 0, err
	}
	var last uint64
	files := fileReader{fs: fs}
	defer files.close()
	for _, id := range slices.Sorted(maps.Keys(listed)) {
		t, err := files.check(tablePath(dir, id))
		if err != nil {
			return 0, err
		}
		last = max(last, t.maxVersion)
	}
	return last, nil
}

const (
	// alignment is a multiple of the sector size of all disks. Reads that bypass the page cache must be aligned to it.
	alignment = 4 << 10
	// readBytes is how much a fileReader reads at once, so that it does not hold up the other users of the disk.
	readBytes = 256 << 10
)

// fileReader reads whole tables with system calls, one at a time. Its buffer is an anonymous mapping, which is aligned and is given back
// at once by close.
type fileReader struct {
	fs     fileSystem
	direct bool // bypass the page cache where the file system can
	buffer []byte
}

func (r *fileReader) close() {
	unmap(r.buffer)
	r.buffer = nil
}

// check verifies every checksum of a table. The contents of the result are valid until r is used again.
func (r *fileReader) check(path string) (*tableFile, error) {
	data, err := r.read(path)
	t := &tableFile{path: path, data: data}
	if err == nil {
		err = t.loadIndex()
	}
	if err == nil {
		err = t.verifyBlocks()
	}
	return t, err
}

// read returns the contents of a file, which are valid until r is used again. If sectors are unreadable, it returns zeros for them, and a
// *CorruptError.
func (r *fileReader) read(path string) ([]byte, error) {
	if r.direct {
		data, err := r.readWith(path, true)
		if err == nil || errors.Is(err, engine.ErrCorrupt) {
			return data, err
		} // the file system may refuse direct reads
	}
	return r.readWith(path, false)
}

func (r *fileReader) readWith(path string, direct bool) ([]byte, error) {
	f, err := r.fs.OpenReader(path, direct)
	if errors.Is(err, os.ErrNotExist) {
		return nil, corrupt(path, 0, "the file is missing")
	}
	if err != nil {
		return nil, asDamage(path, 0, err)
	}
	defer f.Close()
	length, err := f.Size()
	if err != nil {
		return nil, asDamage(path, 0, err)
	}
	size := int(length)
	aligned := (size + alignment - 1) / alignment * alignment
	if aligned > len(r.buffer) {
		r.close()
		if r.buffer, err = mapMemory(aligned); err != nil {
			return nil, fmt.Errorf("allocate %d bytes to read %s: %w", aligned, path, err)
		}
	}
	return r.buffer[:size], readParts(f, path, r.buffer[:aligned], 0, size, readBytes)
}

// readParts reads [from, to) of a file to the same place in buffer, part bytes at a time. It repeats a failed read in small parts, so that
// a bad sector costs no more than its page.
func readParts(f io.ReaderAt, path string, buffer []byte, from, to, part int) (damage error) {
	for at := from; at < to; at += part {
		dst, end := buffer[at:min(at+part, len(buffer))], min(at+part, to)
		n, err := f.ReadAt(dst, int64(at))
		switch {
		case at+n >= end:
			continue
		case part > alignment:
			err = readParts(f, path, buffer, at, end, alignment)
		case err == nil:
			err = corrupt(path, int64(at+n), "the file is truncated")
			clear(dst[n:])
		default:
			err = asDamage(path, at, err)
			clear(dst)
		}
		if err != nil && !errors.Is(err, engine.ErrCorrupt) {
			return err
		}
		damage = cmp.Or(damage, err)
	}
	return damage
}

// asDamage turns the errors with which a disk or a file system reports lost data into a *CorruptError.
func asDamage(path string, at int, err error) error {
	if isDiskError(err) {
		return &CorruptError{Path: path, Offset: int64(at), Reason: "the disk cannot read it", Err: err}
	}
	return fmt.Errorf("read %s: %w", path, err)
}

func isDiskError(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG)
}
