package sim

import (
	"bytes"
	"fmt"
	"io"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Disk is what remains of a node when its process ends.
type Disk struct {
	FS           *memfs.FS // holds the raft log in LogDir
	Engine       *memdb.Disk
	snapshots    map[string][]byte
	nextSnapshot int // number of the next snapshot file
}

// LogDir is the directory of the raft log.
const LogDir = "log"

// LogOptions returns the options of all raft logs. Segments are small, so that they are often replaced. The ID must be the same at
// every start.
func LogOptions() raftlog.Options { return raftlog.Options{SegmentBytes: 16 << 10, ID: 1} }

func newDisk() *Disk {
	return &Disk{FS: memfs.New(), Engine: memdb.NewDisk(), snapshots: make(map[string][]byte)}
}

// snapshotFile is a received snapshot on disk.
type snapshotFile struct {
	disk *Disk
	name string
}

var _ worker.SnapshotFile = snapshotFile{}

// Name implements worker.SnapshotFile.
func (s snapshotFile) Name() string { return s.name }

// Open implements worker.SnapshotFile.
func (s snapshotFile) Open() (io.ReadCloser, error) {
	b, ok := s.disk.snapshots[s.name]
	if !ok {
		return nil, fmt.Errorf("no snapshot %s", s.name)
	}
	return io.NopCloser(bytes.NewReader(b)), nil
}

// OnlyCopy implements worker.SnapshotFile.
func (snapshotFile) OnlyCopy() bool { return false }

// Remove implements worker.SnapshotFile.
func (s snapshotFile) Remove() { delete(s.disk.snapshots, s.name) }

func (d *Disk) openSnapshot(name string) (worker.SnapshotFile, error) {
	if _, ok := d.snapshots[name]; !ok {
		return nil, fmt.Errorf("no snapshot %s", name)
	}
	return snapshotFile{d, name}, nil
}

func (d *Disk) addSnapshot(data []byte) snapshotFile {
	d.nextSnapshot++
	s := snapshotFile{d, fmt.Sprintf("%d.snap", d.nextSnapshot)}
	d.snapshots[s.name] = data
	return s
}
