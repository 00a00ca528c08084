package worker

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/lockqueue"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/lease"
)

// Kind is the kind of an Op.
type Kind uint8

// The kinds of Op.
const (
	Write Kind = iota + 1 // append Data to the group's log and apply it
	Read                  // read at the leader, after its leadership was confirmed
)

// ErrLocked is returned if a transaction held a key until the request's deadline, or if the lock queue is full. The request had
// no effect.
var ErrLocked = errors.New("a transaction holds the key")

// ErrSuperseded is returned to an acquisition with an idempotency key when another request with the same key has taken its place.
var ErrSuperseded = errors.New("another request with the same idempotency key waits for the lock")

// Op is one request to a group. Submit accepts it. The worker then calls Done exactly once, on its own goroutine.
type Op struct {
	Group ring.PartitionID
	Kind  Kind
	Data  []byte // Write: the encoded command. The worker owns it after Submit, and stamps it with the partition clock.

	Term uint64 // Read: the term in which package readindex has confirmed the leadership
	// Keys and Names are the keys and client locks to read. The read is answered at a moment when no transaction holds one of
	// them exclusively. Any later view of the engine has this state or a newer one of each key.
	Keys, Names [][]byte
	Span        *engine.KeyRange // Read: set Locked and LockedRanges
	Exact       bool             // Read: set View
	LeaseName   []byte           // Read: set Lease. Err is engine.ErrNotFound if nobody holds the lock.

	// AwaitSpan has a Read wait for the transactions that hold a part of Span exclusively, instead of listing their keys.
	AwaitSpan bool
	// Reserve is set in a Read that reserves its Keys, and all keys that begin with one of ReservePrefixes. It needs no Term.
	Reserve         *Reservation
	ReservePrefixes [][]byte

	// Acquire is set in the acquisition of a client lock that may wait for the present holder.
	Acquire *PendingAcquire

	// Deadline limits the wait for key locks, on the clock of Turn. 0 and anything later than MaxWait from now mean MaxWait.
	Deadline time.Duration
	Done     func(*Op) // must not block

	// The fields from here on are valid once Done is called.

	Result command.Result // Write
	Clock  command.Millis // Read: the partition clock
	// Locked lists the keys of Span that transactions hold exclusively. Their values may be outdated.
	Locked [][]byte
	// LockedRanges has one key of each range in Span that a transaction holds exclusively. Any key of these ranges may be deleted
	// already, so a reader of Span must first wait for a Read of each (T4).
	LockedRanges [][]byte
	// View shows all keys as of one moment. The receiver must close it.
	View  engine.View
	Lease lease.Lease // of LeaseName
	// Waited says that a lock, a reservation, a hold or a copy has delayed it, or refused it.
	Waited bool
	// Err is nil, a *replica.NotLeaderError, replica.ErrDropped or ErrLocked (the request had no effect), or
	// replica.ErrOutcomeUnknown (Write only).
	Err error

	pending    bool               // Submit has accepted it, and Done is not called yet
	passes     bool               // Write: no reservation delays it any more
	commits    command.TxnID      // Write: the transaction that this command commits
	queueEntry *lockqueue.Request // its request in the lock queue, if it ever had one
	duplicate  *Op                // the same prepare sent again; it gets the same answer
	proposedAt time.Duration
	pacedAt    time.Duration // Write: when it began to wait for a copy

	queuedAt    time.Duration // when it met a conflict
	conflictKey []byte        // the key for which it waits; nil if it waits for none

	// awaited has the transactions for which a Read with AwaitSpan still waits. Keys has the key of the first one.
	awaited []heldKey
}

// MaxWait is the longest time that an op waits for key locks.
const MaxWait = 10 * time.Second

// finish calls Done of the op and its duplicates. Done may reuse the op, so finish reads it before.
//
// A pending op is in one place at a time: the lock queue, a delay, a hold, the replica's proposals, a batch's results or the pending
// acquisitions. Whoever takes it out finishes it or passes it on. A second answer could reach the client of another request.
func (o *Op) finish(err error) {
	if !o.pending {
		panic(fmt.Sprintf("partition %d: broken invariant: a request is answered twice", o.Group))
	}
	dup, res := o.duplicate, o.Result
	o.pending, o.duplicate, o.queueEntry = false, nil, nil
	o.Err = err
	o.Done(o)
	if dup != nil {
		dup.Result = res
		dup.finish(err)
	}
}

// maxDuplicates limits how many duplicates of one prepare wait for its answer.
const maxDuplicates = 8

// attach makes dup get the same answer as o. It returns false if there are too many duplicates.
func (o *Op) attach(dup *Op) bool {
	n := 0
	for ; o.duplicate != nil; o = o.duplicate {
		n++
	}
	if n >= maxDuplicates {
		return false
	}
	o.duplicate = dup
	return true
}
