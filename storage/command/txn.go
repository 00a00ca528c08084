package command

import (
	"cmp"
	"fmt"

	"github.com/ringkv/ringkv/ring"
)

// TxnID identifies a transaction: the coordinating node, the node's incarnation, and a counter from 1.
type TxnID struct {
	Node        ring.NodeID
	Incarnation uint32
	Seq         uint64
}

// Compare orders by node, incarnation and counter.
func (t TxnID) Compare(o TxnID) int {
	return cmp.Or(cmp.Compare(t.Node, o.Node), cmp.Compare(t.Incarnation, o.Incarnation), cmp.Compare(t.Seq, o.Seq))
}

// IsZero reports whether t identifies no transaction.
func (t TxnID) IsZero() bool { return t == TxnID{} }

// String formats the ID for logs. Clients see an ID with check digits instead.
func (t TxnID) String() string { return fmt.Sprintf("%d.%d.%d", t.Node, t.Incarnation, t.Seq) }

// Attempt is the number of an attempt of a transaction, from 1.
type Attempt uint32

// Sealed is the attempt ∞ of the protocol: the participant will never prepare an attempt of the transaction.
const Sealed Attempt = 1<<32 - 1

// Protocol is the way in which a transaction commits.
type Protocol uint8

// The protocols. The numbers are on disk: append only.
const (
	OnePhase   Protocol = 1 // one participant, one log entry
	Auto       Protocol = 2 // the votes are the commit record
	TwoPhase   Protocol = 3 // the primary has a decision record
	ThreePhase Protocol = 4 // ballots; a majority of the participants decides
)

// Decision is the outcome of an attempt: the branch that is executed, or none. The numbers are on disk: append only.
type Decision uint8

// The decisions. DecideNothing commits without a branch: a condition was false and there is no else branch, or an operation of
// the branch cannot be executed.
const (
	Undecided     Decision = 0
	DecideThen    Decision = 1
	DecideElse    Decision = 2
	DecideNothing Decision = 3
	DecideAbort   Decision = 4
)

// Commits reports whether d commits.
func (d Decision) Commits() bool { return d == DecideThen || d == DecideElse || d == DecideNothing }

// Ballot orders the proposers of 3pc. The coordinator's is zero. Each recovery has a larger one of its own.
type Ballot struct {
	Round uint64
	Node  ring.NodeID
	Nonce uint64 // unique among the recoveries of Node
}

// Compare orders ballots.
func (b Ballot) Compare(o Ballot) int {
	return cmp.Or(cmp.Compare(b.Round, o.Round), cmp.Compare(b.Node, o.Node), cmp.Compare(b.Nonce, o.Nonce))
}

// Reason is why a participant voted NO. The numbers are on disk: append only.
type Reason uint8

// The reasons.
const (
	ReasonNone                   Reason = 0
	ReasonConflict               Reason = 1  // another transaction holds a lock; the next attempt may succeed
	ReasonWrongPartition         Reason = 2  // a key is not in this partition under the participant's ring
	ReasonIdempotencyKeyReused   Reason = 3  // the idempotency key was used with another request body
	ReasonIdempotencyKeyAnswered Reason = 4  // the idempotency key has a response; a NO contains it
	ReasonIdempotencyKeyBusy     Reason = 5  // another transaction holds the idempotency key, or its response is not stored yet
	ReasonRefused                Reason = 6  // a recovery or an abort ended the transaction
	ReasonClosed                 Reason = 7  // the coordinator's incarnation is closed
	ReasonTooLarge               Reason = 8  // its reads and writes here do not fit one batch
	ReasonDiskFull               Reason = 9  // the leader's disk is full
	ReasonSuspended              Reason = 10 // the cluster is suspended; since level 15
)

// TxnState is the state of an attempt at a participant. The numbers are on disk: append only.
type TxnState uint8

// The states of the protocol's table. TxnAbsent is never stored.
const (
	TxnAbsent    TxnState = 0
	TxnYes       TxnState = 1
	TxnNo        TxnState = 2
	TxnCommitted TxnState = 3
	TxnForgotten TxnState = 4 // GONE in the protocol: finished everywhere, the record may be removed
)

// TxnCondition is one condition of a transaction. It needs a shared lock on its key, lease or range.
type TxnCondition struct {
	Index uint32 // position in the client's list
	Test  Test
	Key   []byte    // name of the lease for TestFencingToken; prefix for TestCount
	Want  Version   // TestVersion: 0 means absent; TestFencingToken: the token
	Value []byte    // TestValue, TestContentType; TestFieldEquals: a JSON scalar
	OneOf []Version // TestVersionIn, TestVersionNotIn
	Range *Range    // TestCount

	Field    []byte // a JSON pointer: of the tests of fields, and of TestBounds unless that tests the whole value
	Min, Max *int64 // TestBounds: inclusive; nil means no bound
}

// Test is what a condition checks. Each has a row in testTraits. The numbers are on disk: append only.
type Test uint8

// The tests.
const (
	TestVersion      Test = 1
	TestExists       Test = 2
	TestAbsent       Test = 3
	TestValue        Test = 4
	TestFencingToken Test = 5 // the lease Key is held with fencing token Want
	TestVersionIn    Test = 6 // the key exists and has a version of OneOf; since level 2
	TestVersionNotIn Test = 7 // the key is absent or has none of these versions; since level 2
	TestCount        Test = 8 // the range has from Min to Max keys; since level 7

	// Since level 14.
	TestBounds      Test = 9  // the value, or its Field, is an integer from Min to Max; what is absent counts as 0
	TestFieldEquals Test = 10 // the field equals Value
	TestFieldExists Test = 11
	TestFieldAbsent Test = 12 // the key is absent, or its value is JSON without the field

	TestContentType Test = 13 // the key exists, and has the content type Value; since level 18
)

// OpKind is the type of an operation. The numbers are on disk: append only.
type OpKind uint8

// The operations. A get and a list need a shared lock, the others an exclusive one.
const (
	OpGet    OpKind = 1
	OpPut    OpKind = 2
	OpDelete OpKind = 3
	OpAdd    OpKind = 4
	OpTouch  OpKind = 5 // replaces the TTL of an existing key; since level 2
	OpStat   OpKind = 6 // a get without the value; since level 2

	OpList        OpKind = 7 // the first keys of a range; since level 7
	OpDeleteRange OpKind = 8 // deletes the first keys of a range, or all; since level 7

	OpInspect OpKind = 9 // a get with content type and expiry time: see OpResult.Inspected; since level 9

	// Since level 14. They have an Edit.
	OpAppend   OpKind = 10 // adds 1 to the counter Key, and puts the entry with that number
	OpPatch    OpKind = 11 // applies Value as a JSON Merge Patch
	OpAddField OpKind = 12 // an add to a field of a JSON value

	OpGuardedPatch OpKind = 13 // an OpPatch that can fail with OpReplacesArray; since level 18
)

// TxnOp is one operation of a branch. It sees the effects of those before it.
type TxnOp struct {
	Index       uint32 // position in the client's list
	Kind        OpKind
	Key         []byte // the prefix of a range
	Value       []byte // put
	TTL         Millis // put, touch: 0 means no expiry; add: of a key that was absent, since level 2
	KeepTTL     bool   // put
	Punctual    bool   // put, touch: TTL counts from the vote, and ends without slack; since level 12
	Managed     bool   // it may create, change or delete a protected key; since level 18
	ContentType []byte // put, since level 2
	By          int64  // add
	Min         *int64 // add: inclusive; nil means no bound
	Max         *int64 // add
	Range       *Range // list, delete of a range; append: JournalRange, until its vote
	Edit        *Edit  // append, patch, add to a field
}

// IdempotencyKey identifies a request that a client may repeat. One participant stores its record and needs an exclusive lock
// on it.
type IdempotencyKey struct {
	Hash     [16]byte // of the principal and the key
	BodyHash [32]byte // of the request's body
}

// Prepare is the part of a transaction for one participant: of KindPrepare and KindSingle.
type Prepare struct {
	Protocol       Protocol
	Participants   []ring.PartitionID // all of the transaction, ascending; the first is the primary
	Partitions     uint32             // size of the ring that the coordinator used
	If             []TxnCondition
	Then, Else     []TxnOp
	HasElse        bool            // the transaction has an else branch, even if it is empty here
	IdempotencyKey *IdempotencyKey // nil unless this participant stores its record

	// Others is what the other participants have voted, if this one is the last agent, which decides; otherwise 0.
	Others OtherVotes

	// ListBytes limits what the lists of both branches may find, for the coordinator's memory; 0 means no limit. Since level 7.
	ListBytes uint32

	// Space is what the whole transaction needs. It decides which disks take the entry, not what the entry does. Since level 8.
	Space Space

	// Protects says that the rules of protected keys apply. The leader sets it: see Protect. Since level 18.
	Protects bool

	// The rank of the transaction in lock queues (txn/PROTOCOL.md, section 6). It is only compared with other ranks.
	StartTS      Millis
	Ordered      bool   // the attempt holds locks in lower partitions only, and asks no other meanwhile; a last agent: it does not yield
	RejectReason Reason // set by the leader: vote NO for this reason
}

// OtherVotes sums up the YES votes of all participants but the last agent. Together with its own vote they determine the
// decision. The numbers are on disk: append only.
type OtherVotes uint8

// The parts of OtherVotes.
const (
	OthersVoted OtherVotes = 1 << iota // always set
	OthersHold                         // all their conditions are true
	OthersThen                         // they can execute the then branch
	OthersElse                         // they can execute the else branch

	allOtherVotes = OthersVoted | OthersHold | OthersThen | OthersElse
)

// Hold reports whether no condition of another participant is false.
func (o OtherVotes) Hold() bool { return o == 0 || o&OthersHold != 0 }

// Allow reports whether every other participant can execute the branch of d.
func (o OtherVotes) Allow(d Decision) bool {
	switch d {
	case DecideThen:
		return o == 0 || o&OthersThen != 0
	case DecideElse:
		return o == 0 || o&OthersElse != 0
	}
	return true
}

// Txn has the fields of commands about transactions.
type Txn struct {
	ID        TxnID
	Attempt   Attempt
	Primary   ring.PartitionID // in every command, so that the primary knows that it is the primary without a prepare
	Watermark uint64           // all transactions of ID's incarnation below it are finished everywhere; 0 says nothing

	Prepare  *Prepare // KindPrepare, KindSingle
	Ballot   Ballot   // KindPropose, KindInquire
	Decision Decision // KindDecide, KindCommit: the branch; KindPropose: the proposed decision
	Final    bool     // KindAbort: there will be no further attempt

	// Response of a KindCommit is stored with the idempotency key. It is nil if that is not here, or the response is not known yet.
	//
	// A KindSingle in one phase may have the beginning of the response, from feature.PlacedResponses on. The group appends its decision
	// and its vote, and stores that if it is short. The transaction then needs no second entry.
	Response []byte
}

// ConditionResult is the result of a condition.
type ConditionResult struct {
	Index   uint32
	Holds   bool
	Version Version // of the key, 0 if absent; TestFencingToken: the lease's token, 0 if free; TestCount: the count
}

// OpResult is the result of an operation.
type OpResult struct {
	Index   uint32
	Kind    OpKind
	Key     []byte
	Exists  bool   // the key exists after the operation: always for put and add, never for delete and ranges
	Deleted uint32 // delete of a range: the number of keys
	Value   []byte
	Version Version      // 0 if the key is absent or was deleted
	Items   []ListedItem // list: ascending; the state machine does not reuse their memory
}

// OpFailure is why an operation cannot be executed. The numbers are on disk: append only.
type OpFailure uint8

// The failures.
const (
	OpOutOfBounds OpFailure = 1 // the sum is below Min or above Max
	OpOverflow    OpFailure = 2 // the sum does not fit 64 bits
	OpNotNumber   OpFailure = 3 // the value is not a number
	OpAbsent      OpFailure = 4 // the key is absent, or the object that a field needs; since level 2
	OpTooMany     OpFailure = 5 // a delete without a limit finds more than MaxRangeKeys; since level 7

	// Since level 14.
	OpExists   OpFailure = 6 // append: the entry with the next number exists
	OpNotJSON  OpFailure = 7 // the value is not the JSON that the operation needs
	OpTooLarge OpFailure = 8 // the computed value is longer than Edit.MaxBytes, or nested too deeply

	OpReplacesArray OpFailure = 9 // OpGuardedPatch would replace an array by an object with only numeric names; since level 18

	// The refusals of a ProtectedError, since level 18.
	OpOnCounter     OpFailure = 10 // the key is a journal's counter
	OpOnGroupKey    OpFailure = 11 // the key is a position of a consumer group, or a part of its definition
	OpProtectedType OpFailure = 12 // the operation would make a key protected
	OpNoJournal     OpFailure = 13 // append: the key exists, and is no counter
)

// FailedOp is the operation that makes a branch impossible.
type FailedOp struct {
	Index   uint32
	Key     []byte
	Failure OpFailure
	Version Version // of the key before the operation, 0 if absent
	Member  uint32  // OpReplacesArray: the member of the patch that names the array, as in jsondoc.ArrayError
}

// BranchVote is the vote about a branch: its results, or the first operation that cannot be executed.
type BranchVote struct {
	Results []OpResult
	Failed  *FailedOp
}

// Vote is the content of a YES. The decision is a pure function of all votes.
type Vote struct {
	If                []ConditionResult
	Then, Else        BranchVote
	HasElse           bool // the transaction has an else branch
	HasIdempotencyKey bool // this participant stores the idempotency key
}

// ReplyKind is the type of a participant's reply. The numbers travel between nodes: append only.
type ReplyKind uint8

// The replies of the protocol's table.
const (
	ReplyYes        ReplyKind = 1
	ReplyNo         ReplyKind = 2 // Sealed: for all attempts; Superseded: a later attempt is known
	ReplyCommitted  ReplyKind = 3
	ReplyForgotten  ReplyKind = 4
	ReplyAck        ReplyKind = 5
	ReplyAccepted   ReplyKind = 6  // Ballot
	ReplyPromise    ReplyKind = 7  // Ballot; Accepted, AcceptedBallot
	ReplyNack       ReplyKind = 8  // Ballot: the one that was promised instead
	ReplySuperseded ReplyKind = 9  // to an abort
	ReplyInDoubt    ReplyKind = 10 // to a close or a forget: InDoubt lists unfinished transactions
	ReplyAlarm      ReplyKind = 11 // an invariant is violated and nothing was done; Alarm names the invariant
	ReplyBlocked    ReplyKind = 12 // to a write without a transaction: nothing was done, Holder has a lock
	ReplyAbsent     ReplyKind = 13 // to a decide: there is no record of the transaction
)

// TxnReply is the result of a command about a transaction. It is the same on every replica. It refers to the command's ID and
// to the Attempt given here (R2).
type TxnReply struct {
	Kind       ReplyKind
	Attempt    Attempt
	Sealed     bool // no, ack of an abort: no attempt will ever be prepared here; an ack without it may be of a forgotten transaction
	Superseded bool
	Reason     Reason        // committed: ReasonIdempotencyKeyAnswered if the single has stored the response
	Decision   Decision      // committed: the executed branch
	Vote       *Vote         // yes, promise; committed: without the results of the other branch
	Holder     *InDoubtTxn   // no because of a conflict or a busy idempotency key, blocked: a transaction that is in the way
	Response   []byte        // no, ReasonIdempotencyKeyAnswered: the stored response
	Ballot     Ballot        // accepted, promise, nack
	Accepted   Decision      // promise
	AcceptedAt Ballot        // promise
	InDoubt    []*InDoubtTxn // of a close: YES, and COMMITTED without the response for its idempotency key (R11)
	Alarm      string        // "I1", "I2", "I9": the violated invariant; possible with any kind of reply
}

// InDoubtTxn is a transaction in doubt, with all that a recovery needs to finish it.
type InDoubtTxn struct {
	ID                TxnID
	Attempt           Attempt
	Protocol          Protocol
	Primary           ring.PartitionID
	Participants      []ring.PartitionID
	HasIdempotencyKey bool // this participant stores its idempotency key

	// Decision is Undecided while the transaction is in doubt here. Otherwise it is committed here, and only the response for
	// its idempotency key is missing, which a Commit may bring.
	Decision Decision

	// Of its Prepare, for lock queues: they survive a change of leader.
	StartTS Millis
	Ordered bool
}
