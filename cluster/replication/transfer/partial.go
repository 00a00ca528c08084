package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/disk"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// partialFile is a snapshot that is being received.
type partialFile struct {
	File
	w            *os.File
	size, synced int64
	meta         *layout.Meta // nil until the header has arrived
	stored       int64        // see Config.Stored
	entrySpace   int64        // see space.spaceForEntries
}

// maxUsage is how full the disk may be while a snapshot of p is received. The metadata group's is small, and needed for repairs.
func maxUsage(p ring.PartitionID) worker.DiskUsage {
	if p == ring.MetaPartition {
		return worker.Tight
	}
	return worker.Normal
}

// receive verifies a stream while it stores it as a file. It returns the metadata of the state in it. entries is the size of the
// sender's entries of field indexes, or 0 if they need no room.
func (d *Dir) receive(ctx context.Context, p ring.PartitionID, r io.Reader, entries int64) (File, layout.Meta, error) {
	f, err := d.create(p)
	if err != nil {
		return File{}, layout.Meta{}, err
	}
	f.entries, f.entrySpace = entries, d.space.spaceForEntries(p, entries)
	tee := &teeReader{from: r, store: func(b []byte) error { return f.write(ctx, b) }}
	meta, err := snapshot.Verify(tee)
	if err = cmp.Or(tee.failed, err); err == nil {
		err = errors.Join(f.w.Sync(), f.w.Close(), disk.SyncDir(d.path))
	}
	if err != nil {
		f.discard()
		return File{}, layout.Meta{}, err
	}
	return f.File, meta, nil
}

// teeReader stores what it reads. It keeps its error, which snapshot.Verify could report as damage.
type teeReader struct {
	from   io.Reader
	store  func([]byte) error
	failed error
}

func (t *teeReader) Read(b []byte) (int, error) {
	n, err := t.from.Read(b)
	if n > 0 {
		t.failed = t.store(b[:n])
	}
	if !errors.Is(err, io.EOF) || errors.Unwrap(err) != nil { // a broken connection wraps io.EOF
		t.failed = cmp.Or(t.failed, err)
	}
	if t.failed != nil {
		return 0, t.failed
	}
	return n, err
}

// create begins a file for a snapshot of p.
func (d *Dir) create(p ring.PartitionID) (*partialFile, error) {
	path := filepath.Join(d.path, fmt.Sprintf("%d-%d-%d.snap", p, time.Now().UnixNano(), d.next.Add(1)))
	w, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	f := &partialFile{File: File{path: path, dir: d, running: d.progress.begin(p), group: p}, w: w}
	if d.stored != nil {
		f.stored = d.stored(p)
	}
	return f, nil
}

// write appends to the file at the pace of all snapshots. It fails as soon as the disk lacks the space for the rest of the file and for
// its installation.
func (f *partialFile) write(ctx context.Context, b []byte) error {
	if f.dir.usage() > maxUsage(f.group) {
		return diskspace.ErrFull
	}
	if _, err := f.w.Write(b); err != nil {
		return err
	}
	f.size += int64(len(b))
	if f.size-f.synced >= diskStep {
		f.synced = f.size
		if err := f.w.Sync(); err != nil {
			return err
		}
	}
	if err := f.claimSpace(); err != nil {
		return err
	}
	return f.dir.progress.add(ctx, f.running, len(b))
}

func (f *partialFile) claimSpace() error {
	first := f.meta == nil
	if first {
		m, err := snapshot.ReadMeta(io.NewSectionReader(f.w, 0, f.size))
		if err != nil {
			return nil //nolint:nilerr // the header is not complete yet, or receive refuses the file
		}
		f.meta = &m
	}
	f.dir.progress.setSize(f.running, fileBytes(f.meta, f.size))
	if f.dir.space == nil || f.group == ring.MetaPartition {
		return nil
	}
	total := spaceToInstall(f.meta, f.size, f.stored) + f.entrySpace
	if first {
		if err := f.dir.space.checkLogRoom(f.group, total, fileBytes(f.meta, f.size)); err != nil {
			return err
		}
	}
	return f.dir.space.claim(f.path, f.group, total, f.size)
}

func (f *partialFile) discard() {
	_ = f.w.Close() // its contents do not matter any more
	f.Remove()
}
