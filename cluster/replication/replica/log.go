package replica

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Log is the part of the node's shared log that a replica reads.
type Log interface {
	Entries(g ring.PartitionID, lo, hi, maxBytes uint64) ([]raftlog.Entry, error)
	Term(g ring.PartitionID, index uint64) (uint64, error)
	FirstIndex(g ring.PartitionID) uint64
	LastIndex(g ring.PartitionID) uint64
	HardState(g ring.PartitionID) (raftlog.HardState, bool)
}

// logView implements raft.Storage for one group. It keeps the latest entries in memory, so that sending and applying them does
// not read the disk.
type logView struct {
	group ring.PartitionID
	log   Log
	r     *Replica

	recent      []*raftpb.Entry // the last entries in the log, contiguous
	first       uint64          // index of recent[0], which is rarely in the CPU cache
	recentBytes int
}

// Limits of recent. Beyond maxRecent or maxRecentBytes, committed entries are removed. The last keepRecent entries stay while
// recent is not over maxRecentBytes, since followers are seldom further behind.
const (
	maxRecent      = 64
	keepRecent     = 8
	maxRecentBytes = 256 << 10
)

func (v *logView) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	s, _ := v.log.HardState(v.group)
	last := v.log.LastIndex(v.group)
	commit := min(max(s.Commit, v.r.applied, v.log.FirstIndex(v.group)-1), last)
	hs := &raftpb.HardState{Term: new(s.Term), Vote: new(s.Vote), Commit: new(commit)}
	return hs, v.r.conf, nil
}

func (v *logView) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	hi = min(hi, lo+maxEntries)
	if n := len(v.recent); n > 0 && lo >= v.first {
		return limit(v.recent[lo-v.first:min(hi-v.first, uint64(n))], maxSize), nil
	}
	ents, err := v.log.Entries(v.group, lo, hi, maxSize)
	if err != nil {
		return nil, raftError(err)
	}
	return fromLog(ents), nil
}

func (v *logView) Term(i uint64) (uint64, error) {
	if i >= v.first && i-v.first < uint64(len(v.recent)) {
		return v.recent[i-v.first].GetTerm(), nil
	}
	t, err := v.log.Term(v.group, i)
	return t, raftError(err)
}

func (v *logView) LastIndex() (uint64, error)  { return v.log.LastIndex(v.group), nil }
func (v *logView) FirstIndex() (uint64, error) { return v.log.FirstIndex(v.group), nil }

// Snapshot returns the metadata of the present state. The worker sends the data separately.
func (v *logView) Snapshot() (*raftpb.Snapshot, error) {
	if v.r.applied == 0 {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index:     new(v.r.applied),
		Term:      new(v.r.appliedTerm),
		ConfState: v.r.conf,
	}}, nil
}

// appended takes over entries that were written to the shared log.
func (v *logView) appended(ents []*raftpb.Entry) {
	if len(ents) == 0 {
		return
	}
	from := ents[0].GetIndex()
	switch next := v.first + uint64(len(v.recent)); {
	case from < v.first || from > next:
		v.forget()
	case from < next:
		for _, e := range v.recent[from-v.first:] {
			v.recentBytes -= len(e.GetData())
		}
		v.recent = v.recent[: from-v.first : from-v.first]
	}
	if len(v.recent) == 0 {
		v.first = from
	}
	v.recent = append(v.recent, ents...)
	for _, e := range ents {
		v.recentBytes += len(e.GetData())
	}
}

// trim removes committed entries from memory if recent exceeds a limit.
func (v *logView) trim(commit uint64) {
	keep := keepRecent
	if v.recentBytes > maxRecentBytes {
		keep = 0
	} else if len(v.recent) <= maxRecent {
		return
	}
	drop := 0
	for drop < len(v.recent)-keep && v.first+uint64(drop) <= commit {
		v.recentBytes -= len(v.recent[drop].GetData())
		drop++
	}
	if drop > 0 {
		v.recent = append(make([]*raftpb.Entry, 0, maxRecent), v.recent[drop:]...)
		v.first += uint64(drop)
	}
}

// LastData returns the data of the last entry in the log, nil if it is not in memory.
func (r *Replica) LastData() []byte {
	if n := len(r.view.recent); n > 0 {
		return r.view.recent[n-1].GetData()
	}
	return nil
}

func (v *logView) forget() { v.recent, v.recentBytes = nil, 0 }

// limit returns a prefix of ents of at most maxSize bytes, at least one entry. An append to the result does not overwrite ents.
func limit(ents []*raftpb.Entry, maxSize uint64) []*raftpb.Entry {
	var size uint64
	for i, e := range ents {
		size += uint64(len(e.GetData())) + 24
		if i > 0 && size > maxSize {
			return ents[:i:i]
		}
	}
	return ents[:len(ents):len(ents)]
}

// stableEntry allocates a raft entry together with the scalars that it points to.
type stableEntry struct {
	pb          raftpb.Entry
	index, term uint64
	kind        raftpb.EntryType
}

func fromLog(ents []raftlog.Entry) []*raftpb.Entry {
	out := make([]*raftpb.Entry, len(ents))
	boxes := make([]stableEntry, len(ents))
	for i := range ents {
		b := &boxes[i]
		b.index, b.term, b.kind = ents[i].Index, ents[i].Term, raftpb.EntryType(ents[i].Type)
		b.pb.Index, b.pb.Term, b.pb.Type, b.pb.Data = &b.index, &b.term, &b.kind, ents[i].Data
		out[i] = &b.pb
	}
	return out
}

// ToLog appends entries in the format of the shared log. They share their data.
func ToLog(dst []raftlog.Entry, ents []*raftpb.Entry) []raftlog.Entry {
	for _, e := range ents {
		dst = append(dst, raftlog.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Type: uint8(e.GetType()), Data: e.GetData()})
	}
	return dst
}

// raftError converts errors of the shared log to those that raft knows. raft panics with any other.
func raftError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raftlog.ErrCompacted):
		return raft.ErrCompacted
	case errors.Is(err, raftlog.ErrUnavailable):
		return raft.ErrUnavailable
	}
	return fmt.Errorf("%w: %w", ErrLogRead, err)
}

func (r *Replica) lastIndex() uint64 {
	if n := len(r.view.recent); n > 0 {
		return r.view.recent[n-1].GetIndex()
	}
	return r.view.log.LastIndex(r.group)
}
