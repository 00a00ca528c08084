package upkeep

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/disk"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// Replace stores the state of this node's replica of p in a file, and then replaces it by a copy from one of the nodes. Only an
// operator deletes such a file, since it may have the only copy of a write. Replace does nothing while the disk has too little space for it.
func (r *Repairer) Replace(ctx context.Context, p ring.PartitionID, from []ring.NodeID) (kept string, err error) {
	var again bool // the replica has not been replaced since an earlier attempt
	if err := r.executor.Wait(ctx, func(w *worker.Worker) { again = w.Damaged(p); w.Distrust(p) }); err != nil {
		return "", err
	}
	// Failed attempts share one file, so that they do not fill the disk.
	pending := filepath.Join(datadir.Replaced(r.proc.DataDir), fmt.Sprintf("partition-%d.pending.snap", p))
	if !again {
		if _, err := keepForGood(pending, p); err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}
	if err := r.keepReplica(p, pending); err != nil {
		return "", fmt.Errorf("keep the state of partition %d: %w", p, err)
	}
	if err := r.repairFrom(ctx, p, from); err != nil {
		return pending, err
	}
	return keepForGood(pending, p)
}

func (r *Repairer) keepReplica(p ring.PartitionID, path string) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	v := r.engine.View()
	defer v.Close()
	w := bufio.NewWriterSize(spaceWriter{f, r.disk.Usage}, 256<<10)
	err = snapshot.Write(v, p, w)
	if errors.Is(err, engine.ErrCorrupt) {
		err = nil // the file has all records, but does not pass snapshot.Verify
	}
	if err = errors.Join(err, w.Flush(), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return disk.SyncDir(dir)
}

// keepForGood gives a file with the state of p a name that no other has, and returns that.
func keepForGood(file string, p ring.PartitionID) (string, error) {
	dir := filepath.Dir(file)
	path := filepath.Join(dir, fmt.Sprintf("partition-%d.snap", p))
	for n := 2; ; n++ {
		switch _, err := os.Lstat(path); {
		case errors.Is(err, os.ErrNotExist):
			if err := os.Rename(file, path); err != nil {
				return "", err
			}
			return path, disk.SyncDir(dir)
		case err != nil:
			return "", err
		}
		path = filepath.Join(dir, fmt.Sprintf("partition-%d.%d.snap", p, n))
	}
}

// spaceWriter fails while the disk is short of space.
type spaceWriter struct {
	to    io.Writer
	usage func() worker.DiskUsage
}

func (w spaceWriter) Write(b []byte) (int, error) {
	if w.usage() > worker.Normal {
		return 0, diskspace.ErrFull
	}
	return w.to.Write(b)
}
