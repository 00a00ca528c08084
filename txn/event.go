package txn

import (
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Event is an input of a Coordinator, a Recovery or an IncarnationGC: Start, Reply, Failed, Tick, Cancel or Recovered. A state
// machine ignores events that do not apply to its state.
type Event interface{ event() }

// Start is the first event. It is sent once.
type Start struct{}

// Reply is a group's reply to a command, after the command was applied. The state machine does not keep the Reply.
type Reply struct {
	From    ring.PartitionID
	Command CommandID // of the command
	Reply   *command.TxnReply
}

// Failed reports that a command got no reply. It is not a vote (R3); the state machine sends the command again after a pause.
type Failed struct {
	From        ring.PartitionID
	Command     CommandID // of the command
	NotProposed bool      // the command certainly was not proposed, and never will be: a coordinator may abort because of it
	// Withdrawn is set if the owner has held the command back because the client has left. A coordinator then aborts with this error if it
	// can, as it would at its deadline.
	Withdrawn error
}

// Tick reports that the time Effects.Wake has come. An early tick does no harm.
type Tick struct{}

// Cancel tells a Coordinator that its client does not wait any more. It starts no further attempt, and finishes the current one.
type Cancel struct{}

// Recovered tells an IncarnationGC that a recovery has ended, with any result.
type Recovered struct {
	ID      command.TxnID
	Attempt command.Attempt
}

func (Start) event()     {}
func (*Reply) event()    {}
func (Failed) event()    {}
func (Tick) event()      {}
func (Cancel) event()    {}
func (Recovered) event() {}

// CommandID identifies a command among those of one state machine to one group. Replies carry it, so that the ack of an Abort,
// for example, does not count as the ack of the final Abort (R9). The owner passes it back unchanged.
type CommandID struct {
	Kind     command.Kind
	Attempt  command.Attempt
	Final    bool
	Response bool   // a Commit with the response of the idempotency key
	Round    uint64 // of the ballot
}

// Command is a command for the leader of a group. It may be repeated, lost, delayed or answered twice.
type Command struct {
	To       ring.PartitionID
	ID       CommandID
	Kind     command.Kind
	Txn      command.Txn // the owner sets Watermark from its WatermarkTracker
	Deadline time.Time   // the owner may stop trying then, and send Failed
}

// Effects are what the owner must do after a Step, in any order. They are valid until the next Step.
type Effects struct {
	Commands []Command
	Wake     time.Time // send a Tick then; zero means that only replies are awaited
	Finished bool      // the state machine needs no more events; a coordinator's transaction is finished (R9)
	Alarm    string    // the number of an invariant that is broken; for the log

	// Of a Coordinator.
	Response *Response            // for the client, at most once
	Restart  bool                 // instead of a Response: run the request again as a new transaction with a new plan
	InDoubt  []command.InDoubtTxn // these block the transaction: recover them if their coordinators are gone

	// Of a Recovery.
	Conclusion Conclusion // at most once
	Outcome    *Outcome   // at most once, after ConcludeCommitted, when all results are known; without keys

	// Of an IncarnationGC.
	Recover []command.InDoubtTxn // recover these, and send Recovered for each
}

func (e *Effects) reset() {
	clear(e.Commands) // release the commands' memory
	*e = Effects{Commands: e.Commands[:0]}
}

// Response is the result of a transaction for its client: an Outcome, or an *Error.
type Response struct {
	Outcome *Outcome
	Err     error
}

// Conclusion is the result of a Recovery.
type Conclusion uint8

// The conclusions.
const (
	Inconclusive       Conclusion = iota
	ConcludeCommitted             // the attempt is committed; Recovery.Decision returns the branch
	ConcludeAborted               // a group has sealed the transaction, so no attempt can commit (R7)
	ConcludeForgotten             // finished and forgotten in every group; the outcome is not known here (R8)
	ConcludeSuperseded            // the attempt can never commit, but a later one may
)

// String returns the name used in logs and tests.
func (c Conclusion) String() string {
	switch c {
	case Inconclusive:
		return "inconclusive"
	case ConcludeCommitted:
		return "committed"
	case ConcludeAborted:
		return "aborted"
	case ConcludeForgotten:
		return "forgotten"
	case ConcludeSuperseded:
		return "superseded"
	}
	return "unknown"
}
