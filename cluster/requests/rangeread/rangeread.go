// Package rangeread reads a range of keys as of one moment, over any number of partitions, without locks and without a clock.
//
// A Reader has every leading node read (Open), and then verify that nothing in the range has changed since (Verify). If writers keep
// changing it, the Reader leaves the range to package rangecut. The package has the decisions of this protocol and no I/O: it reaches
// nodes through interfaces and waits through a sched.Scheduler, so the simulator runs it. DESIGN.md has the rules S1 to S5 and their
// reasons.
package rangeread

import (
	"bytes"
	"errors"

	"github.com/ringkv/ringkv/ring"
)

var (
	// ErrChanged is returned by Verify when the range may have changed since it was read.
	ErrChanged = errors.New("the range has changed")
	// ErrMoved is returned, or wrapped, by a Reader's interfaces when a node could not answer for all its partitions and another attempt
	// may succeed. A Reader returns the last one if its context ends.
	ErrMoved = errors.New("the leader of a partition has changed")
	// ErrBusy is returned by a Reader when the range keeps changing. Its caller then cuts the range.
	ErrBusy = errors.New("the range keeps changing")
	// ErrNoMoment is returned when a range changed or was locked in every attempt until the context ended.
	ErrNoMoment = errors.New("no consistent snapshot of the range was reached within the timeout")
)

// Range is the keys in [Start, End). A nil End means no bound.
type Range struct{ Start, End []byte }

// Contains reports whether key is in r.
func (r Range) Contains(key []byte) bool {
	return bytes.Compare(r.Start, key) <= 0 && (r.End == nil || bytes.Compare(key, r.End) < 0)
}

// Share is the partitions that one node is asked for. Node is 0 if none is known.
type Share struct {
	Node       ring.NodeID
	Partitions []ring.PartitionID
}

// Mark is a raft index that a view of a partition has reached.
type Mark struct {
	Partition ring.PartitionID
	Index     uint64
}

// Check asks a node whether a range is unchanged in some partitions since their marks.
type Check struct {
	Range
	Marks []Mark
}
