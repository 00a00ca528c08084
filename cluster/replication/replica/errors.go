package replica

import (
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/ring"
)

var (
	// ErrDropped is returned if a proposal or read had no effect and never will. The request may be repeated.
	ErrDropped = errors.New("dropped by the group before it took effect")
	// ErrOutcomeUnknown is returned if an entry may have been applied, or may be applied later.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrLogRead matches the value with which raft panics when the disk cannot read an entry, or returns a damaged one.
	ErrLogRead = errors.New("disk failure: read raft log")
)

// NotLeaderError is returned by a replica that does not lead its group. The request had no effect. Leader is the known leader,
// 0 if there is none.
type NotLeaderError struct {
	Partition ring.PartitionID
	Leader    ID
}

func (e *NotLeaderError) Error() string {
	if e.Leader == 0 {
		return fmt.Sprintf("partition %d: no leader known", e.Partition)
	}
	return fmt.Sprintf("partition %d: led by node %d", e.Partition, e.Leader.Node())
}

// RolledBackError is returned if a replica's log lacks entries that the replica has acknowledged. Votes may be missing too, so
// the node must stop. The usual cause is a data directory that was replaced by an older copy.
type RolledBackError struct {
	Partition    ring.PartitionID
	Acknowledged uint64 // last index that this replica has acknowledged, according to the leader
	Last         uint64 // last index of the log
}

func (e *RolledBackError) Error() string {
	return fmt.Sprintf("partition %d: this node's data is older than what it has acknowledged (entry %d; its log ends at %d): "+
		"stop the node, move its data directory away and start it empty; its replicas are restored from the other nodes",
		e.Partition, e.Acknowledged, e.Last)
}

// ConflictError is returned if a replica has committed other entries than a leader of its group. Both may have acknowledged writes
// that the other lacks, so the node must stop and keep its data.
type ConflictError struct {
	Partition ring.PartitionID
	Leader    ID

	ours, theirs position
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("partition %d: this node has committed entry %d in term %d, but its leader, node %d, has committed another entry %d in term %d",
		e.Partition, e.ours.index, e.ours.term, e.Leader.Node(), e.theirs.index, e.theirs.term)
}
