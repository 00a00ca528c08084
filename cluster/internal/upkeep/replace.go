package upkeep

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/cluster/diskspace"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/datasync"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// Replace stores the state of this node's replica of p in a file, and then replaces it by a copy from one of the nodes. It keeps
// one file for each partition, the newest, and replaces nothing while the disk has too little space for it.
func (r *Repairer) Replace(ctx context.Context, p ring.PartitionID, from []ring.NodeID) (kept string, err error) {
	if err := r.executor.Wait(ctx, func(w *worker.Worker) { w.Distrust(p) }); err != nil {
		return "", err
	}
	if kept, err = r.keepReplica(p); err != nil {
		return "", fmt.Errorf("keep the state of partition %d: %w", p, err)
	}
	return kept, r.repairFrom(ctx, p, from)
}

func (r *Repairer) keepReplica(p ring.PartitionID) (path string, err error) {
	dir := datadir.Replaced(r.proc.DataDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	path = filepath.Join(dir, fmt.Sprintf("partition-%d.snap", p))
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	v := r.engine.View()
	defer v.Close()
	w := bufio.NewWriterSize(spaceWriter{f, r.disk.Usage}, 256<<10)
	err = snapshot.Write(v, p, w)
	if errors.Is(err, engine.ErrCorrupt) {
		err = nil // the file has all records, but does not pass snapshot.Verify
	}
	if err = errors.Join(err, w.Flush(), f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return "", err
	}
	return path, datasync.SyncDir(dir)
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
