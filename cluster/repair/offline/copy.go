//go:build unix

package offline

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/storage/disk"
)

// lockFiles are locked by a running node. The names are those of packages badgerdb and raftlog.
func lockFiles(dir string) []string {
	return []string{filepath.Join(datadir.Engine(dir), "IN-USE"), filepath.Join(datadir.RaftLog(dir), "LOCK")}
}

// lock keeps nodes from starting on a directory until the files are closed. It shares the lock, so several commands can read a
// directory at once, and needs no right to write.
func lock(dir string) (held []io.Closer, err error) {
	for _, path := range lockFiles(dir) {
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue // no node can have it open
		}
		if err == nil {
			held = append(held, f)
			err = syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
		}
		if err != nil {
			if errors.Is(err, syscall.EWOULDBLOCK) {
				err = ErrInUse
			}
			return nil, errors.Join(err, closeAll(held))
		}
	}
	return held, nil
}

func closeAll(all []io.Closer) (err error) {
	for _, c := range all {
		err = errors.Join(err, c.Close())
	}
	return err
}

// copier copies the files of a data directory. Hard links would be quicker, but opening a directory writes to its files.
type copier struct {
	ctx    context.Context
	copied func(bytes int)
	buf    []byte
	// unreadable names the last bad sector, for which the copy has zeros.
	unreadable *DamageError
}

// engineRoom is what the engine needs for new files.
const engineRoom = 256 << 20

// directory copies the files of a directory, without those in subdirectories.
func (c *copier) directory(from, to string) error {
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(from)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if !e.Type().IsRegular() {
			continue
		}
		if err := c.file(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) file(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	return c.copy(in, from, to)
}

// pageBytes is what a bad sector makes unreadable.
const pageBytes = 4 << 10

// copy writes no long runs of zeros: logs have their space in advance. It leaves zeros for bad sectors, after a second attempt. Checksums
// find those, and the rest is used.
func (c *copier) copy(in io.ReadSeeker, from, to string) error {
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	size, failedAt := int64(0), int64(-1)
	for err == nil {
		var n int
		n, err = io.ReadFull(in, c.buf)
		if bytes.Count(c.buf[:n], []byte{0}) < n {
			if _, err := out.WriteAt(c.buf[:n], size); err != nil {
				return errors.Join(err, out.Close())
			}
		}
		size += int64(n)
		switch {
		case !errors.Is(err, syscall.EIO):
		case size != failedAt:
			failedAt = size
			_, err = in.Seek(size, io.SeekStart)
		default:
			c.unreadable = &DamageError{File: from, Offset: size, Reason: "the disk cannot read it"}
			size, err = skipPage(in, size)
		}
		c.copied(n)
		if c.ctx.Err() != nil {
			err = context.Cause(c.ctx)
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = out.Truncate(size)
	}
	return errors.Join(err, out.Close())
}

// skipPage moves to the page after the one with a position, and returns where that is. It returns io.EOF and the file's size after the last.
func skipPage(f io.Seeker, at int64) (int64, error) {
	end, err := f.Seek(0, io.SeekEnd)
	if next := at/pageBytes*pageBytes + pageBytes; err == nil && next < end {
		return f.Seek(next, io.SeekStart)
	}
	return end, cmp.Or(err, io.EOF)
}

// checkRoom returns an error if a copy of dir does not fit into the file system of temp.
func checkRoom(dir, temp string) error {
	need := int64(engineRoom)
	for _, d := range []string{datadir.Engine(dir), datadir.RaftLog(dir)} {
		err := filepath.WalkDir(d, func(_ string, e fs.DirEntry, err error) error {
			if err != nil || !e.Type().IsRegular() {
				return err
			}
			info, err := e.Info()
			if err != nil {
				return err
			}
			used := info.Size()
			if st, ok := info.Sys().(*syscall.Stat_t); ok {
				used = min(used, int64(st.Blocks)*512) //nolint:unconvert // the field's type differs between systems
			}
			need += used
			return nil
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	free, err := disk.FreeBytes(temp)
	if err == nil && free < need {
		return fmt.Errorf("a copy of %s needs %d MiB, and %s has %d MiB free: name another directory with --temp-dir", dir, need>>20, temp, free>>20)
	}
	return err
}
