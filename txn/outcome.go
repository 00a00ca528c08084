package txn

import (
	"cmp"
	"slices"

	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Outcome is the result of a committed transaction, or of a read-only one. It is a function of the votes, so the coordinator
// and every recovery compute the same. It is also what is stored for an idempotency key.
type Outcome struct {
	ID           string             // in the format for clients; a read-only transaction has one too
	Decision     command.Decision   // DecideThen, DecideElse or DecideNothing
	Protocol     command.Protocol   // OnePhase if there was one participant
	Participants []ring.PartitionID // ascending
	Attempts     uint32
	Results      []command.OpResult // of the branch, in the client's order; nil with DecideNothing
	Failed       []Failure          // why the decision is DecideNothing, in the client's order; nil otherwise
	Replayed     bool               // this is the stored response of an idempotency key; not stored itself
	Truncated    bool               // replayed without Results, because they were too large to store; see AppendOutcome
}

// Protected returns a *command.ProtectedError if the rules of protected keys have refused the transaction, and otherwise nil.
func (o *Outcome) Protected() error {
	if len(o.Failed) == 0 || o.Failed[0].Op < command.OpOnCounter {
		return nil
	}
	f := &o.Failed[0]
	return &command.ProtectedError{Key: f.Key, Range: f.Range, Failure: f.Op}
}

// Failure is a false condition, or an operation that could not be executed.
type Failure struct {
	In      Section
	Index   uint32
	Key     []byte            // of the item; if Lock is set, the name of the client lock; if Range is set, the prefix
	Lock    bool              // the condition was about a client lock
	Range   bool              // the condition or operation was about a range
	Version command.Version   // found: of the key, 0 if absent; of a client lock, its fencing token, 0 if free; see Count
	Op      command.OpFailure // 0 for a condition
	Member  uint32            // as in command.FailedOp
}

// Section is a part of a request.
type Section uint8

// The sections.
const (
	InIf Section = iota + 1
	InThen
	InElse
)

// Status is the status that GET /v1/txn/{id} returns.
type Status uint8

// The statuses.
const (
	StatusPending Status = iota + 1
	StatusCommitted
	StatusAborted
)

// Counts are a node's numbers of transactions.
type Counts struct {
	Running    int    // coordinated by this node and not acknowledged by all groups yet
	Recovering int    // recoveries that run
	Recoveries uint64 // started since the process started
	Alarms     uint64 // broken invariants since the process started; anything but 0 is a bug
}

// Metrics returns the counts as metrics.
func (c Counts) Metrics() []metric.Sample {
	return []metric.Sample{
		metric.Gauge("ringkv_transactions_running", c.Running,
			"Transactions that this node coordinates, until all partitions have acknowledged the outcome."),
		metric.Gauge("ringkv_transactions_recovering", c.Recovering, "Transactions of dead coordinators that this node is completing."),
		metric.Counter("ringkv_transaction_recoveries_total", c.Recoveries, "Started recoveries of transactions whose coordinator died."),
		metric.Counter("ringkv_transaction_alarms_total", c.Alarms,
			"Violated invariants of the commit protocol. Report any value above 0 as a bug."),
	}
}

// Decide returns the outcome of an attempt for which every participant has voted YES. It depends on the votes only, not on
// their order. votes has no nil.
func Decide(votes []*command.Vote) command.Decision {
	branch := command.DecideThen
	if !allHold(votes) {
		branch = command.DecideElse
		if !votes[0].HasElse {
			return command.DecideNothing
		}
	}
	for _, v := range votes {
		if branchOf(v, branch).Failed != nil {
			return command.DecideNothing
		}
	}
	return branch
}

func allHold(votes []*command.Vote) bool {
	for _, v := range votes {
		for i := range v.If {
			if !v.If[i].Holds {
				return false
			}
		}
	}
	return true
}

func branchOf(v *command.Vote, d command.Decision) *command.BranchVote {
	if d == command.DecideElse {
		return &v.Else
	}
	return &v.Then
}

// AssembleOutcome adds the decision, and Results or Failed, to head. votes are those of all participants, or what their COMMITTED
// records keep of them. d is a decision that commits. Outcome.SetKeys adds the keys.
func AssembleOutcome(head Outcome, d command.Decision, votes []*command.Vote) *Outcome {
	o := head
	o.Decision, o.Results, o.Failed = d, nil, nil
	if d == command.DecideNothing {
		o.Failed = failures(votes)
		return &o
	}
	o.Results = make([]command.OpResult, 0, len(votes))
	for _, v := range votes {
		o.Results = append(o.Results, branchOf(v, d).Results...)
	}
	slices.SortFunc(o.Results, func(a, b command.OpResult) int { return cmp.Compare(a.Index, b.Index) })
	return &o
}

// failures returns why no branch was executed: all false conditions, which are of one moment (R6), or the first operation of
// the chosen branch that failed. Operations after that one saw a state that never existed.
func failures(votes []*command.Vote) []Failure {
	hold := allHold(votes)
	if !hold && !votes[0].HasElse {
		return falseConditions(votes)
	}
	section, branch := InThen, command.DecideThen
	if !hold {
		section, branch = InElse, command.DecideElse
	}
	var first *command.FailedOp
	for _, v := range votes {
		if f := branchOf(v, branch).Failed; f != nil && (first == nil || f.Index < first.Index) {
			first = f
		}
	}
	if first == nil {
		return nil
	}
	return []Failure{{In: section, Index: first.Index, Version: first.Version, Op: first.Failure, Member: first.Member}}
}

func falseConditions(votes []*command.Vote) []Failure {
	var failed []Failure
	for _, v := range votes {
		for _, s := range v.If {
			if !s.Holds {
				failed = append(failed, Failure{In: InIf, Index: s.Index, Version: s.Version})
			}
		}
	}
	slices.SortFunc(failed, func(a, b Failure) int { return cmp.Compare(a.Index, b.Index) })
	return failed
}

// SetKeys sets the keys of results and failures from the request, because votes and stored outcomes do not contain them. It
// ignores an index that the request does not have. It sets the protocol as well: the records of an attempt with a last agent say
// auto, whatever the client asked for.
func (o *Outcome) SetKeys(r *Request) {
	if o.Protocol != command.OnePhase {
		o.Protocol = protocolFor(r.Protocol, len(o.Participants))
	}
	ops := r.Then
	if o.Decision == command.DecideElse {
		ops = r.Else
	}
	for i := range o.Results {
		if at := o.Results[i].Index; int(at) < len(ops) {
			o.Results[i].Key, o.Results[i].Kind = ops[at].Key, ops[at].Kind
		}
	}
	for i := range o.Failed {
		o.Failed[i].name(r)
	}
}

func (f *Failure) name(r *Request) {
	ops := r.Then
	switch f.In {
	case InIf:
		if int(f.Index) < len(r.If) {
			c := &r.If[f.Index]
			f.Key, f.Lock, f.Range = c.Key, c.LockSpace() == command.LeaseSpace, c.Range != nil
		}
		return
	case InElse:
		ops = r.Else
	}
	if int(f.Index) < len(ops) {
		f.Key, f.Range = ops[f.Index].Key, ops[f.Index].Kind.OnRange()
	}
}
