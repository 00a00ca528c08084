package transport

import (
	"errors"
	"fmt"
	"slices"
)

// Errors of calls. All except ErrConnLost and context errors prove that the other node did not start to handle the request;
// see Unsent.
var (
	// ErrUnreachable is returned when the node is not a peer, there is no connection, or the node has stopped without handling the request.
	ErrUnreachable = errors.New("transport: peer unreachable")
	// ErrConnLost is returned when the connection broke after the request may have been written. The other node may or may
	// not have handled it.
	ErrConnLost = errors.New("transport: connection lost")
	// ErrOverloaded is returned when a queue is full, on this node or the other one.
	ErrOverloaded = errors.New("transport: overloaded")
	// ErrExpired is returned, with the context's error, when the context had ended before the call.
	ErrExpired = errors.New("transport: context ended before the call")
	// ErrTooLarge is returned when the request exceeds the maximum frame size.
	ErrTooLarge = errors.New("transport: request too large")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("transport: closed")
)

// StatusError is returned when the other node handled the request and responded with a status other than StatusOK.
type StatusError struct {
	Status uint8
	Body   []byte
}

func (e *StatusError) Error() string {
	return fmt.Sprintf("transport: status %d", e.Status)
}

// Unsent reports whether err, returned by a call, proves that the other node did not start to handle the request.
func Unsent(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	return !is(ErrConnLost) && slices.ContainsFunc([]error{ErrUnreachable, ErrOverloaded, ErrExpired, ErrTooLarge, ErrClosed}, is)
}
