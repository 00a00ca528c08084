package router

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
)

// Two nodes may be unable to reach each other while both reach a third. The third one then relays the calls between them. A
// relay sends a call straight to its receiver, so no call is relayed twice.
// Independently of that, a leader that reaches too few members of its group transfers its leadership
// (cluster/replication/worker/leadership.go).

// Send sends a request to another node, through a relay if there is no stream to it. Results and errors are those of
// transport.Call.
func (r *Router) Send(ctx context.Context, to ring.NodeID, method Number, body []byte) ([]byte, error) {
	resp, waits, err := splitWaits(r.call(ctx, to, method, body))
	if waits != 0 {
		traffic.Of(ctx).Waited(waits)
	}
	return resp, err
}

func (r *Router) call(ctx context.Context, to ring.NodeID, method Number, body []byte) ([]byte, error) {
	via := r.RelayTo(to)
	if via == 0 {
		return r.peers.Call(ctx, to, uint8(method), body)
	}
	return r.relayed(r.peers.Call(ctx, via, uint8(NumberRelay), appendRelay(to, method, body)))
}

// SendAsync is Send without waiting. done is called as transport.Go says. It also learns what the request has waited for at the other node.
func (r *Router) SendAsync(to ring.NodeID, method Number, until time.Time, body []byte, done func([]byte, traffic.Waits, error)) {
	via := r.RelayTo(to)
	if via == 0 {
		r.peers.Go(to, uint8(method), until, body, func(resp []byte, err error) { done(splitWaits(resp, err)) })
		return
	}
	r.peers.Go(via, uint8(NumberRelay), until, appendRelay(to, method, body), func(resp []byte, err error) {
		done(splitWaits(r.relayed(resp, err)))
	})
}

// SendUrgent is SendAsync without a relay. The request does not wait for others to be sent with it.
func (r *Router) SendUrgent(to ring.NodeID, method Number, until time.Time, body []byte, done func(resp []byte, err error)) {
	r.peers.GoUrgent(to, uint8(method), until, body, func(resp []byte, err error) {
		resp, _, err = splitWaits(resp, err)
		done(resp, err)
	})
}

// RelayTo returns a node that reaches a peer which this node does not reach; 0 if there is none, or no need.
func (r *Router) RelayTo(to ring.NodeID) ring.NodeID {
	if r.peers.Connected(to) {
		return 0
	}
	for id, others := range r.reach.load() {
		if id != to && slices.Contains(others, to) && r.peers.Connected(id) {
			return id
		}
	}
	return 0
}

// Reaches reports whether requests to a node can be sent, through a relay if necessary.
func (r *Router) Reaches(id ring.NodeID) bool {
	return id == r.self() || r.peers.Connected(id) || r.RelayTo(id) != 0
}

// relayed turns a relay's answer into what the receiver's answer would have been. If the relay got none, the error says, like
// that of any call, whether the receiver may have handled the request.
func (r *Router) relayed(resp []byte, err error) ([]byte, error) {
	var s *transport.StatusError
	switch {
	case errors.As(err, &s) && s.Status == statusUnknown:
		return nil, fmt.Errorf("relayed call: %w", transport.ErrConnLost)
	case errors.As(err, &s):
		r.reach.refresh()
		return nil, fmt.Errorf("relayed call: %w", transport.ErrUnreachable)
	case err != nil:
		return nil, fmt.Errorf("relayed call: %w", err)
	case len(resp) == 0:
		return nil, errors.New("relayed call: empty answer")
	case resp[0] != transport.StatusOK:
		return nil, &transport.StatusError{Status: resp[0], Body: resp[1:]}
	}
	return resp[1:], nil
}

// appendRelay encodes a call to be relayed: two unused bytes, the receiver u32, the method, the body.
func appendRelay(to ring.NodeID, method Number, body []byte) []byte {
	b := make([]byte, 2, relayHeader+len(body))
	b = binary.BigEndian.AppendUint32(b, uint32(to))
	return append(append(b, uint8(method)), body...)
}

const relayHeader = 2 + 4 + 1

// Relay sends another node's call on, without waiting, and answers with the receiver's status and body. statusDropped says that
// the call was not sent, statusUnknown that it may have been handled.
func (r *Router) Relay(within time.Duration, body []byte, respond transport.Respond) {
	if len(body) < relayHeader || body[relayHeader-1] == uint8(NumberRelay) {
		respond(statusMalformed, nil)
		return
	}
	to := ring.NodeID(binary.BigEndian.Uint32(body[2:]))
	if !r.peers.Connected(to) {
		respond(statusDropped, nil)
		return
	}
	var until time.Time
	if within > 0 {
		until = time.Now().Add(within)
	}
	r.peers.Go(to, body[relayHeader-1], until, body[relayHeader:], func(resp []byte, err error) {
		var s *transport.StatusError
		switch {
		case err == nil:
			respond(transport.StatusOK, prepend(transport.StatusOK, resp))
		case errors.As(err, &s):
			respond(transport.StatusOK, prepend(s.Status, s.Body))
		case transport.Unsent(err):
			respond(statusDropped, nil)
		default:
			respond(statusUnknown, nil)
		}
	})
}

func prepend(status uint8, body []byte) []byte {
	return append(append(make([]byte, 0, 1+len(body)), status), body...)
}
