package transfer

import (
	"fmt"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
)

// errNoRoom is returned for a snapshot whose file and installation would take the disk's reserve.
var errNoRoom = fmt.Errorf("%w for a raft snapshot", diskspace.ErrFull)

const (
	// What a key takes beyond layout.Meta.Bytes, roughly: in the file, in a table, and in the key index.
	fileBytesPerKey  = 24
	tableBytesPerKey = 64
	indexBytesPerKey = 64

	// A damaged replica stores new entries in its own log during its repair, and writers are slowed to fit them in. So a repair begins only
	// with room for as many bytes of entries as the snapshot has, up to mostLogRoom.
	mostLogRoom = 1 << 30

	// refusalTrusted is how long the size of a refused snapshot counts instead of a new look: deletes may shrink its partition.
	refusalTrusted = time.Minute
	// refusalKept is how long a refusal is reported if it is not repeated.
	refusalKept = 2 * refusalTrusted
)

// fileBytes estimates the size of a snapshot. It is at least received, since m does not count all records.
func fileBytes(m *layout.Meta, received int64) int64 {
	return max(received, int64(m.Bytes)+int64(m.Keys)*fileBytesPerKey)
}

// spaceToInstall estimates the bytes that a snapshot adds until the end of its installation: the file, the tables beyond those that the
// replica has stored, and an eighth of all tables for merges. If the estimate is too low and the disk fills up, the worker gives the
// installation up.
func spaceToInstall(m *layout.Meta, received, stored int64) int64 {
	keys, file := int64(m.Keys), fileBytes(m, received)
	tables := file + keys*tableBytesPerKey + min(int64(m.Bytes), keys*indexBytesPerKey)
	return file + max(tables-stored, 0) + tables/8
}

// SpaceToInstall estimates the disk space that a node requires before it receives a replica with these keys and bytes. That includes a
// temporary file of at least bytes, but not the entries of field indexes.
func SpaceToInstall(keys, bytes uint64) int64 {
	return spaceToInstall(&layout.Meta{Keys: keys, Bytes: bytes}, 0, 0)
}

// space divides the free space above the disk's reserve among the snapshots that are being received or installed.
type space struct {
	disk    *diskspace.Monitor
	entries func(ring.PartitionID) (bytes int64, complete bool) // see Config.Entries
	// unbuilt maps a partition to the size of the sender's entries, from the end of its snapshot until it is found to be complete.
	unbuilt sync.Map

	mu      sync.Mutex                   // guards what follows
	claims  map[string]int64             // bytes yet to be written, by the path of the file
	refused map[ring.PartitionID]refusal // snapshots that do not fit even alone
	repairs map[ring.PartitionID]int     // counts the calls of Fetch that are running
}

type refusal struct {
	bytes int64 // that the snapshot needs
	at    time.Time
}

func newSpace(disk *diskspace.Monitor, entries func(ring.PartitionID) (int64, bool)) *space {
	return &space{
		disk: disk, claims: make(map[string]int64), refused: make(map[ring.PartitionID]refusal),
		repairs: make(map[ring.PartitionID]int), entries: entries,
	}
}

// noteRepair adds n to the repairs of p.
func (s *space) noteRepair(p ring.PartitionID, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.repairs[p] += n
}

// checkLogRoom returns errNoRoom if a snapshot of p is for a repair, and would leave too little room for the log. The room is not claimed:
// the log is meant to take it.
func (s *space) checkLogRoom(p ring.PartitionID, total, file int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	total += min(file, mostLogRoom)
	if room := s.disk.Room(); s.repairs[p] > 0 && total > room {
		s.refused[p] = refusal{total, time.Now()}
		return noRoom(total, room)
	}
	return nil
}

// claim sets the claim of a file of partition p, which needs total bytes and has written some. The error is errNoRoom, and also errBusy if
// only other claims are in the way.
func (s *space) claim(path string, p ring.PartitionID, total, written int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.claims, path)
	need, room := total-written, s.disk.Room()
	if need > room {
		s.refused[p] = refusal{total, time.Now()}
		return noRoom(total, room+written)
	}
	delete(s.refused, p)
	for _, other := range s.claims {
		room -= other
	}
	if need > room {
		return fmt.Errorf("%w: %w", errNoRoom, errBusy)
	}
	s.claims[path] = need
	return nil
}

func noRoom(need, room int64) error {
	return fmt.Errorf("%w: it needs %d MiB while it is installed, and %d MiB are free above --min-free-bytes", errNoRoom, need>>20+1, max(room, 0)>>20)
}

// release ends the claim of a file.
func (s *space) release(f File) {
	if f.entries > 0 {
		s.unbuilt.Store(f.group, f.entries)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.claims, f.path)
}

// stillRefused returns errNoRoom if a snapshot of p was refused lately, and would be again.
func (s *space) stillRefused(p ring.PartitionID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r, ok := s.refused[p]; ok && time.Since(r.at) < refusalTrusted && r.bytes > s.disk.Room() {
		return noRoom(r.bytes, s.disk.Room())
	}
	return nil
}

// Spare returns the free bytes above the disk's reserve that no snapshot has claimed. Config.Disk must be set.
func (t *Service) Spare() int64 {
	s := t.cfg.Files.space
	s.mu.Lock()
	defer s.mu.Unlock()
	spare := s.disk.Room()
	for _, claim := range s.claims {
		spare -= claim
	}
	return spare
}

// Lacks returns the partitions whose snapshots this node has refused lately, and how many bytes of disk space it lacks for each.
func (t *Service) Lacks() map[ring.PartitionID]int64 {
	s := t.cfg.Files.space
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[ring.PartitionID]int64)
	for p, r := range s.refused {
		if lack := r.bytes - s.disk.Room(); lack > 0 && time.Since(r.at) < refusalKept {
			out[p] = lack
		}
	}
	return out
}
