package router

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// Two bits in the status of an answer say that the request has waited for a lock or for memory. The node of
// the client needs them for its log of slow requests. They are part of the wire format, so all statuses must stay below 1<<waitsShift.
const (
	waitsShift = 5
	peerWaits  = traffic.Lock | traffic.Memory
)

// WithWaits adds to the status of an answer what its request has waited for. It is for an AsyncHandler.
func (r *Router) WithWaits(status uint8, w traffic.Waits) uint8 {
	if w &= peerWaits; w == 0 || r.peers == nil {
		return status
	}
	return status | uint8(w)<<waitsShift
}

// splitWaits undoes WithWaits for the result of a call.
func splitWaits(resp []byte, err error) ([]byte, traffic.Waits, error) {
	s, ok := errors.AsType[*transport.StatusError](err)
	if !ok || s.Status >= transport.StatusReserved {
		return resp, 0, err
	}
	w := traffic.Waits(s.Status>>waitsShift) & peerWaits
	if s.Status &^= uint8(w) << waitsShift; s.Status == transport.StatusOK {
		return s.Body, w, nil
	}
	return resp, w, err
}

// waitsOf returns what the last attempt of a request has waited for in vain.
func waitsOf(err error) traffic.Waits {
	switch {
	case errors.Is(err, worker.ErrLocked):
		return traffic.Lock
	case isAny(err, replica.ErrOutcomeUnknown, transport.ErrConnLost, context.DeadlineExceeded):
		return traffic.Leader
	}
	return 0
}
