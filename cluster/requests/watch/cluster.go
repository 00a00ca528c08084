package watch

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// Cluster gives a Hub access to the change logs of all partitions. Its methods may be called from any goroutine.
type Cluster interface {
	// ID returns the cluster ID. Cursors of other clusters are refused.
	ID() string
	// Partitions returns the number of partitions, 0 if it is not known yet.
	Partitions() int
	// AppliedIndexes returns a committed index of every partition. All writes that were acknowledged or read before the call are at or
	// below it.
	AppliedIndexes(ctx context.Context) ([]uint64, error)
	// PartitionIndex is AppliedIndexes for one partition. It does not ask the others.
	PartitionIndex(ctx context.Context, p ring.PartitionID) (uint64, error)
	// CutOff returns an error if this node has lost contact with others, so that a watcher of all partitions may miss changes that they
	// get. Its change logs then stand still without an error. CutOff does not block.
	CutOff() error
	// CutOffFrom is CutOff for a watcher of one partition.
	CutOffFrom(p ring.PartitionID) error
	// Sources returns the nodes that may have the change log of a partition, the preferred one first.
	Sources(p ring.PartitionID) []ring.NodeID
	// Read reads change logs from a node, which may be this one. It returns as soon as it has an answer to any of the wants, or
	// without answers after about Query.Wait. ErrClosed ends all watchers.
	Read(ctx context.Context, node ring.NodeID, q Query) ([]Answer, error)
}

// Query is a request for the changes of several partitions.
type Query struct {
	Wants    []Want
	Wait     time.Duration // how long to wait if there are no new changes
	MaxBytes int           // approximate limit of all changes together; 0: report only Compacted and NoReplica
	Prefix   []byte        // changes of other keys may come without their values
}

// Want requests the changes of a partition after an index.
type Want struct {
	Partition ring.PartitionID
	After     uint64
}

// ReadStatus is the result for one Want. The numbers are sent between nodes: append only.
type ReadStatus uint8

// The verdicts.
const (
	Found     ReadStatus = 0 // Answer.History has new changes
	Compacted ReadStatus = 1 // some of the changes are no longer kept
	NoReplica ReadStatus = 2 // the node has no replica, or one that lags
)

// Answer is the answer to one Want. There is none if there are no new changes.
type Answer struct {
	Partition ring.PartitionID
	Status    ReadStatus
	change.History
}
