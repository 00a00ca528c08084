// Package changelog stores the recent changes of all partitions of a node for watchers: put, delete or expire, key, version,
// value and transaction. The worker writes them with each engine batch. All replicas store the same changes under the same raft
// indexes, so a reader can continue at any replica.
//
// Guarantees:
//   - No gap. Each record covers a range of raft indexes of its partition. If two records of a partition are not adjacent,
//     because a write failed or a file was cut, everything before the gap is dropped, and reading it returns ErrCompacted.
//   - No duplicate. After a crash the log may be ahead of the engine; SetApplied truncates it.
//   - Readers see only committed changes: the worker calls Write, commits the batch, and calls Publish.
//   - Writers never wait and never fail because of the log. Nothing is synced. On a full disk new changes are lost.
//   - Bounded size: 128 MiB in files of 8 MiB, and 24 bytes of memory for each record. Values over 64 KiB are left out; a reader
//     takes them from the engine while the key has that version. Shrink applies a lower limit to an idle log.
//   - Names outlast values. With KeepNames, the changed keys can be read for an hour, in at most 64 MiB more. See names.go.
//   - Erasure on request. Seal ends the active file, and DropSealed durably removes all files up to there, with the names that were
//     copied from them. Later changes and their names stay, because no file has both. A reader at the last sealed index of its
//     partition can go on. A reader that lacks a sealed change gets ErrCompacted. Open forgets a Seal.
//
// The log is not part of the replicated state, since an LSM tree would rewrite this queue with every compaction. So a new replica
// begins with an empty log, and a power loss may cut the end of the log. Readers then ask other replicas.
package changelog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"sync"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/jobs"
)

// Options configures a Log. Zero means the default.
type Options struct {
	MaxBytes     int64        // approximate limit of all files; default 128 MiB
	SegmentBytes int64        // size at which a file is closed, under 2 GiB; default MaxBytes/16
	Logger       *slog.Logger // default: no log messages
	Jobs         *jobs.Board  // hears of writes and removals that fail; default: nobody
}

func (o Options) withDefaults() Options {
	o.MaxBytes = cmp.Or(o.MaxBytes, 128<<20)
	o.SegmentBytes = cmp.Or(o.SegmentBytes, min(o.MaxBytes/16, math.MaxInt32))
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return o
}

// Log stores the recent changes of a node's partitions. Write, Publish and Seal must be called from one goroutine, all other methods
// may be called from any.
type Log struct {
	dir  string
	opts Options

	names  *Log // has the keys of older changes; nil in that log itself
	filled chan struct{}

	// Used only by Write, Publish and Seal.
	active  *segment // nil if the next write must create one
	next    uint64   // number of the next segment
	buf     []byte
	staged  []stagedRecord
	failing bool // the last write failed

	// naming is held while names are copied or dropped. It is locked before mu.
	naming sync.Mutex

	mu         sync.RWMutex // guards the fields below
	sealed     uint64       // the number of the first file after the last Seal; 0 if there was none since Open
	partitions map[ring.PartitionID]*partitionRecords
	segments   []*segment // oldest first, the active one last
	bytes      int64
	traffic    int64    // bytes that were found, written or read since the last Shrink
	unremoved  []string // paths of dropped files that could not be removed
	listeners  map[*Listener]struct{}
	closed     bool
}

// stagedRecord is a record between Write and Publish. ref.seg is nil if the entries changed nothing.
type stagedRecord struct {
	changes change.Batch // without Data
	ref     recordRef
	lost    bool // could not be written
}

// Open opens the log in dir, which it creates if needed. A partition's changes can be read after SetApplied. Damaged records are
// dropped.
func Open(dir string, o Options) (*Log, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open change log: %w", err)
	}
	l, err := load(dir, o)
	if err != nil {
		return nil, err
	}
	if l.names, err = load(filepath.Join(dir, namesDir), Options{MaxBytes: l.opts.MaxBytes / 2, Logger: o.Logger}); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	for _, r := range l.names.partitions {
		r.hasReplica = true // the first log decides that
	}
	unnamed := l.names.Through(namedFiles)
	for _, s := range l.segments {
		s.named = s.number < unnamed
	}
	l.next = max(l.next, unnamed) // a power loss may have taken the newest files
	return l, nil
}

// load reads the files in dir, which need not exist.
func load(dir string, o Options) (*Log, error) {
	l := &Log{
		dir: dir, opts: o.withDefaults(), filled: make(chan struct{}, 1),
		partitions: make(map[ring.PartitionID]*partitionRecords), listeners: make(map[*Listener]struct{}),
	}
	numbers, err := segmentNumbers(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("open change log: %w", err)
	}
	for _, n := range numbers {
		l.next = n + 1
		s, err := openSegment(dir, n, l.addFound)
		if err != nil {
			l.dropUnreadable(n, err)
			continue
		}
		l.segments = append(l.segments, s)
		l.bytes += s.size
		if s.size == 0 {
			l.dropEmpty(s)
		}
	}
	l.dropOldSegments()
	l.traffic = l.bytes // watchers have yet to resume
	return l, nil
}

// addFound indexes a record that Open has found.
func (l *Log) addFound(s *segment, off int64, size int, c *change.Batch) {
	r := recordRef{through: c.Through, seg: s, off: uint32(off), size: uint32(size)}
	if len(c.Data) == 0 {
		r.seg = nil
	}
	l.partition(c.Partition).add(c.From, c.Through, r)
}

// dropUnreadable removes a segment that cannot be read, so that the node can start.
func (l *Log) dropUnreadable(number uint64, err error) {
	path := segmentPath(l.dir, number)
	l.opts.Logger.Warn("change log file is unreadable: its changes are dropped", "path", path, "err", err)
	if err := os.Remove(path); err != nil {
		l.opts.Logger.Warn("unreadable change log file could not be removed", "path", path, "err", err)
	}
}

// dropEmpty removes the last segment, which is empty.
func (l *Log) dropEmpty(s *segment) {
	l.segments = l.segments[:len(l.segments)-1]
	if err := s.remove(); err != nil {
		l.opts.Logger.Warn("empty change log file could not be removed", "path", s.path, "err", err)
	}
}

// partition returns the records of p, which it creates if needed.
func (l *Log) partition(p ring.PartitionID) *partitionRecords {
	r := l.partitions[p]
	if r == nil {
		r = &partitionRecords{}
		l.partitions[p] = r
	}
	return r
}

// SetApplied must be called when a replica starts, with the applied index of its state, or 0 if it is still to be filled by a
// snapshot. Changes after that index are dropped: they will be written again. If the log ends before it, changes are missing, and
// everything is dropped.
func (l *Log) SetApplied(p ring.PartitionID, applied uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.partition(p)
	r.truncate(applied)
	if r.through < applied {
		r.reset(applied)
	}
	r.hasReplica = applied > 0
	l.names.truncate(p, applied)
}

// truncate drops the records of a partition after an index.
func (l *Log) truncate(p ring.PartitionID, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partition(p).truncate(index)
}

// Forget drops the changes of a partition. It must be called when the replica is removed.
func (l *Log) Forget(p ring.PartitionID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.partitions, p)
	l.names.truncate(p, 0)
}

// Through returns the raft index up to which the changes of a partition are in the log, or 0 if there is no replica.
func (l *Log) Through(p ring.PartitionID) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if r := l.partitions[p]; r != nil && r.hasReplica {
		return r.through
	}
	return 0
}

// Close closes the files. The log must not be used afterwards.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	var errs []error
	if l.names != nil {
		errs = append(errs, l.names.Close())
	}
	for _, s := range l.segments {
		errs = append(errs, s.file.Close())
	}
	return errors.Join(errs...)
}

// Listener is notified of new changes in any partition.
type Listener struct {
	C   chan struct{} // holds a token if there were changes since the last receive
	log *Log
}

// Listen returns a new Listener. The caller must close it.
func (l *Log) Listen() *Listener {
	li := &Listener{C: make(chan struct{}, 1), log: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.listeners[li] = struct{}{}
	return li
}

// Close ends the notifications.
func (li *Listener) Close() {
	li.log.mu.Lock()
	defer li.log.mu.Unlock()
	delete(li.log.listeners, li)
}
