package badgerdb

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"syscall"

	"github.com/ringkv/ringkv/storage/engine"
)

// checkTables checks the listed tables as Config.CheckBytes says, and completes their summaries. It returns the last commit in them.
func (files *dirFiles) checkTables(listed map[uint64]listing, c Config) (last uint64, err error) {
	c.IndexBytes = 1 // no page is read twice
	err = files.inspect(newStore(files.fs, c), listed, c.CheckBytes, func(t *tableFile, _ bool, damage error) error {
		defer t.release()
		listed[t.id], last = listing{t.level, t.summary}, max(last, t.maxVersion)
		return damage
	})
	return last, err
}

// inspect passes the listed tables to visit, which must release them. It verifies the newest checkBytes of them, or all if that is 0. Of
// the others it reads the index and the last block, and only if the manifest has no summary.
func (files *dirFiles) inspect(
	s *store, listed map[uint64]listing, checkBytes int64, visit func(t *tableFile, indexed bool, damage error) error,
) error {
	disk := fileReader{fs: files.fs}
	defer disk.close()
	left := cmp.Or(checkBytes, math.MaxInt64)
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(listed))) {
		if _, found := slices.BinarySearch(files.tables, id); !found {
			return corrupt(tablePath(files.dir, id), 0, "the file is missing")
		}
		t := s.newTable(id, listed[id])
		indexed, damage := true, error(nil)
		if left > 0 || !t.complete() && t.load() != nil {
			indexed, damage = t.describe(&disk)
			left -= t.size()
		} else {
			s.files.observe(TableNotVerified)
		}
		if err := visit(t, indexed, damage); err != nil {
			return err
		}
	}
	return nil
}

// describe checks the file of a table that no other goroutine uses, and sets those parts of an incomplete summary that can be verified.
func (t *tableFile) describe(disk *fileReader) (indexed bool, damage error) {
	found, damage := disk.check(t)
	if t.complete() {
		return true, damage
	}
	err := found.load()
	if indexed = err == nil || found.smallest != nil; !indexed {
		found.describeLeadingBlocks()
	}
	t.summary = found.summary
	return indexed, cmp.Or(damage, err)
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

// check verifies every checksum in the file of a table. It returns a private copy, which is valid until r is used again.
func (r *fileReader) check(t *tableFile) (*tableFile, error) {
	data, err := r.read(t.path)
	found := privateTable(t.path, data)
	if found.compressed = t.compressed; err == nil {
		err = found.loadIndex()
	}
	if err == nil {
		err = t.expect(&found.summary)
	}
	if err == nil && t.complete() && found.size() != t.size() {
		err = corrupt(t.path, 0, "the file has %d bytes, the manifest says %d", found.size(), t.size())
	}
	if err == nil {
		err = found.verifyBlocks()
	}
	return found, err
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
	if errors.Is(err, os.ErrNotExist) {
		return corrupt(path, 0, "the file is missing")
	}
	if isDiskError(err) {
		return &CorruptError{Path: path, Offset: int64(at), Reason: "the disk cannot read it", Err: err}
	}
	return fmt.Errorf("read %s: %w", path, err)
}

func isDiskError(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG)
}
