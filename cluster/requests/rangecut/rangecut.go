// Package rangecut opens views that show a range as of one moment, in a fixed number of round trips whatever the writers do. Snapshots use
// it when the attempts of package rangeread keep meeting writes. A Finder joins the two.
//
// A Reader has the leaders freeze the range, and then settles the transactions in doubt as a backup does. A Node executes its steps. The
// package has no I/O and waits through a sched.Scheduler, so the simulator runs it. DESIGN.md has the rules F1 to F5 and the proof.
package rangecut

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// step is what a reader asks a node for. The names travel between nodes.
type step string

const (
	stepEnter     step = "enter"     // wait for a turn
	stepLeave     step = "leave"     // end it
	stepRange     step = "range"     // freeze Keys and open a view → the holders
	stepVotes     step = "votes"     // freeze the votes of Txns → the same, with their fates in these partitions
	stepThaw      step = "thaw"      // end a freeze; fails unless it was unbroken
	stepCancel    step = "cancel"    // end a freeze
	stepDecisions step = "decisions" // of Txns at their primaries → the same, with the decisions that are known
	stepCommit    step = "commit"    // commit Txns on top of the view
)

// Request is a step of a cut. It travels as JSON.
type Request struct {
	Step       step
	ID         uint64             // of the turn, the freeze or the view
	Partitions []ring.PartitionID `json:",omitempty"` // that the node must lead, ascending
	Keys       rangeread.Range    `json:",omitzero"`
	Txns       []Txn              `json:",omitempty"`
}

// Txn is an attempt of a transaction that held an exclusive lock in the frozen range.
type Txn struct {
	consistentcut.Settled
	Participants []ring.PartitionID `json:",omitempty"`
	Fate         consistentcut.Fate `json:",omitempty"`
}

const (
	minLimit = 200 * time.Millisecond
	// limitRoundTrips is twice what a freeze needs at most.
	limitRoundTrips = 10
)

// limit is how long a turn lasts if its readers do not end it, and the Limit of a freeze. roundTrip is the longest one to another node.
func limit(roundTrip time.Duration) time.Duration {
	return min(minLimit+limitRoundTrips*roundTrip, worker.MaxFreeze)
}

// attempt identifies a Txn. Two partitions may hold the locks of different attempts of one transaction.
type attempt struct {
	id     command.TxnID
	number command.Attempt
}

func (t *Txn) attempt() attempt { return attempt{t.ID, t.Attempt} }

// byAttempt returns pointers into txns.
func byAttempt(txns []Txn) map[attempt]*Txn {
	index := make(map[attempt]*Txn, len(txns))
	for i := range txns {
		index[txns[i].attempt()] = &txns[i]
	}
	return index
}

// distinct removes repetitions from txns.
func distinct(txns []Txn) []Txn {
	seen := make(map[attempt]bool, len(txns))
	return slices.DeleteFunc(txns, func(t Txn) bool {
		repeated := seen[t.attempt()]
		seen[t.attempt()] = true
		return repeated
	})
}
