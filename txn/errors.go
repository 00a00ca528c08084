package txn

import (
	"errors"
	"fmt"
)

// A transaction that ends with any of these but ErrUnknownOutcome has no effect, and never will have one.
var (
	// ErrConflict is returned if other transactions held locks on the same keys until the deadline.
	ErrConflict = errors.New("other transactions held locks on the same keys until the deadline")
	// ErrInFlight is returned if another transaction with the same idempotency key is running.
	ErrInFlight = errors.New("another transaction with the same idempotency key is still running")
	// ErrIdempotencyKeyReused is returned if the idempotency key was used with another request.
	ErrIdempotencyKeyReused = errors.New("the idempotency key was used with another request")
	// ErrTooLarge is returned if what the transaction reads or writes in one partition exceeds a limit.
	ErrTooLarge = errors.New("the transaction reads or writes too much in one partition")
	// ErrTimeout is returned if not all groups had voted at the deadline.
	ErrTimeout = errors.New("the transaction was not prepared before its deadline")
	// ErrUnavailable is returned if a participant did not answer.
	ErrUnavailable = errors.New("a partition of the transaction has no reachable leader")
	// ErrOverloaded is returned if this node already coordinates as many transactions as it may.
	ErrOverloaded = errors.New("too many transactions are running on this node")
	// ErrCrowded is returned if the transaction did not start, because those ahead of it on its keys leave it too little time. It is an
	// ErrOverloaded.
	ErrCrowded = fmt.Errorf("%w: those that wait for the same keys leave this one too little of its timeout", ErrOverloaded)
	// ErrDiskFull is returned if a participant has no disk space left.
	ErrDiskFull = errors.New("a partition of the transaction has no disk space left")
	// ErrSuspended is returned if a participant has logged a suspension of the cluster.
	ErrSuspended = errors.New("the cluster is suspended")
	// ErrUnknownOutcome is returned if the transaction may have committed, or may still commit. Its status tells the outcome
	// later.
	ErrUnknownOutcome = errors.New("the outcome of the transaction is not known yet")
	// ErrUpgradePending is returned for a request that needs a higher feature level than the cluster has.
	ErrUpgradePending = errors.New("the cluster's feature level is too low for this transaction")
	// ErrEmpty is returned for a request without conditions, operations and idempotency key.
	ErrEmpty = errors.New("the transaction has no conditions and no operations")
	// ErrNotFound is returned for an ID that no transaction has, or that belongs to a read-only or a forgotten one.
	ErrNotFound = errors.New("no such transaction")
	// ErrMalformed is returned for bytes that are no stored response.
	ErrMalformed = errors.New("malformed outcome")
)

// Error is one of the errors above with the ID of the transaction.
type Error struct {
	ID  string // in the format for clients; empty if the transaction did not start
	Err error
}

// Error implements error.
func (e *Error) Error() string {
	if e.ID == "" {
		return e.Err.Error()
	}
	return fmt.Sprintf("transaction %s: %v", e.ID, e.Err)
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }
