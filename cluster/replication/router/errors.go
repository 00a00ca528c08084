package router

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

var (
	// ErrUnavailable is returned when a partition had no leader that could be reached in time. Nothing was done.
	ErrUnavailable = errors.New("partition unavailable")
	// ErrOverloaded is returned when a bounded queue is full. Nothing was done.
	ErrOverloaded = errors.New("overloaded")
	// ErrUnknownOutcome is returned when a write may or may not have been done, now or later.
	ErrUnknownOutcome = errors.New("outcome unknown")
	// ErrNotMember is returned while a node has not been admitted to a cluster. Nothing was done.
	ErrNotMember = errors.New("node is not a member of a cluster yet")
	// ErrClosed is returned by a node that is stopping. Nothing was done.
	ErrClosed = errors.New("node is stopping")

	// ErrNoLeader is returned by Route when its context ended between two attempts. If the request is Repeatable, one of them may have
	// had an effect.
	ErrNoLeader = errors.New("no leader found in time")
	// ErrNoMajority is returned by Route, with ErrNoLeader, when too few replicas run to elect a leader.
	ErrNoMajority = errors.New("the partition has no majority")
	// ErrMalformed is returned when a node does not understand a request, which then has no effect, or an answer. Between nodes of
	// one build that does not happen.
	ErrMalformed = errors.New("two nodes do not understand each other: do they run different versions?")
)

// The statuses of answers beside transport.StatusOK. They are part of the wire format: append only. See also waitsShift.
const (
	statusNotLeader  uint8 = 1 // body: the node to ask instead, u32, 0 if not known
	statusDropped    uint8 = 2 // nothing was done, ask again
	statusUnknown    uint8 = 3 // outcome unknown
	statusNotFound   uint8 = 4
	statusOverloaded uint8 = 5
	statusDiskFull   uint8 = 6
	statusMalformed  uint8 = 7
	statusFailed     uint8 = 8 // body: the reason
	statusLocked     uint8 = 9
	statusTooLarge   uint8 = 10
	statusSuperseded uint8 = 11 // another request has taken the place of an acquisition with an idempotency key
	statusRestoring  uint8 = 12
	statusCorrupt    uint8 = 13 // body: the reason
	statusSuspended  uint8 = 14
	statusBuilding   uint8 = 15 // only for NumberQuery and NumberTotals
	statusBlocked    uint8 = 16 // only for NumberQuery; body: the ID of a transaction
)

// wireError is an error that travels as a status without a body.
type wireError struct {
	status uint8
	err    error
}

// wireErrors lists them. The first match counts, in both directions.
func wireErrors() []wireError {
	return []wireError{
		{statusDropped, replica.ErrDropped}, {statusDropped, ErrNotMember}, {statusDropped, ErrClosed},
		{statusNotFound, engine.ErrNotFound},
		{statusOverloaded, ErrOverloaded}, {statusOverloaded, budget.ErrExhausted},
		{statusDiskFull, diskspace.ErrFull},
		{statusLocked, worker.ErrLocked},
		{statusTooLarge, engine.ErrTooLarge},
		{statusSuperseded, worker.ErrSuperseded},
		{statusRestoring, worker.ErrRestoring},
		{statusSuspended, worker.ErrSuspended},
		{statusBuilding, fieldindex.ErrBuilding},
		{statusMalformed, ErrMalformed},
		{statusUnknown, replica.ErrOutcomeUnknown}, {statusUnknown, context.DeadlineExceeded}, {statusUnknown, context.Canceled},
	}
}

// EncodeError encodes the error of a request for the node that sent it.
func EncodeError(err error) (status uint8, body []byte) {
	if notLeader, ok := errors.AsType[*replica.NotLeaderError](err); ok {
		return statusNotLeader, binary.BigEndian.AppendUint32(nil, uint32(notLeader.Leader.Node()))
	}
	if blocked, ok := errors.AsType[*fieldindex.BlockedError](err); ok {
		return statusBlocked, []byte(blocked.Txn)
	}
	for _, w := range wireErrors() {
		if errors.Is(err, w.err) {
			return w.status, nil
		}
	}
	if errors.Is(err, engine.ErrCorrupt) {
		return statusCorrupt, []byte(err.Error())
	}
	return statusFailed, []byte(err.Error())
}

// DecodeError turns an error of Send back into what the other node passed to EncodeError. It returns errors of the transport
// unchanged.
func DecodeError(p ring.PartitionID, err error) error {
	var s *transport.StatusError
	if !errors.As(err, &s) {
		return err
	}
	switch s.Status {
	case statusNotLeader:
		e := &replica.NotLeaderError{Partition: p}
		if len(s.Body) == 4 {
			e.Leader = replica.MakeID(ring.NodeID(binary.BigEndian.Uint32(s.Body)), 0)
		}
		return e
	case statusBlocked:
		return &fieldindex.BlockedError{Txn: string(s.Body)}
	case statusCorrupt:
		return engine.Corruptf("on another node: %s", s.Body)
	}
	for _, w := range wireErrors() {
		if w.status == s.Status {
			return w.err
		}
	}
	return fmt.Errorf("answer of another node: status %d: %s", s.Status, s.Body)
}

// NotApplied reports whether an attempt that ended with err certainly had no effect.
func NotApplied(err error) bool {
	var notLeader *replica.NotLeaderError
	return refused(err) || isAny(err, replica.ErrDropped, ErrNotMember, ErrMalformed) || errors.As(err, &notLeader) || transport.Unsent(err)
}

// refused reports whether a node has refused a write for a reason that its client should hear.
func refused(err error) bool {
	return isAny(err, diskspace.ErrFull, ErrOverloaded, worker.ErrLocked, ErrClosed, worker.ErrRestoring, worker.ErrSuspended, engine.ErrCorrupt,
		traffic.ErrAbandoned)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// WriteError turns an error of Route into one for the caller of a write. ErrUnavailable, ErrOverloaded, ErrClosed, a full disk,
// damage, a locked key and traffic.ErrAbandoned say that the write had no effect and never will have. Everything else is
// ErrUnknownOutcome.
func WriteError(err error) error {
	switch {
	case err == nil, refused(err):
		return err
	case errors.Is(err, transport.ErrOverloaded):
		return fmt.Errorf("%w: %w", ErrOverloaded, err)
	case isAny(err, ErrNoLeader, ErrMalformed, transport.ErrClosed, transport.ErrTooLarge):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
}

// UnknownOutcome wraps err as ErrUnknownOutcome and hides what it says of one attempt, since others may have had an effect.
func UnknownOutcome(err error) error { return fmt.Errorf("%w: %v", ErrUnknownOutcome, err) }

// ReadError turns an error of Route into one for the caller of a read, which has no effect in any case.
func ReadError(err error) error {
	switch {
	case err == nil, isAny(err, engine.ErrNotFound, ErrOverloaded, worker.ErrLocked, engine.ErrCorrupt, engine.ErrTooLarge,
		worker.ErrRestoring, worker.ErrSuspended, budget.ErrExhausted, budget.ErrTooLarge, fieldindex.ErrBuilding):
		return err
	case errors.Is(err, transport.ErrOverloaded):
		return fmt.Errorf("%w: %w", ErrOverloaded, err)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}
