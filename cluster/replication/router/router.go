// Package router sends a node's requests to the nodes that can answer them.
//
// A node learns the leader of a partition from its own replica, from announcements of the leaders (on every change and every 2 s),
// from refusals, and at first from the placement. Newer terms win. All of that are hints: a node that is asked by mistake refuses,
// and names the leader if it knows it. Route repeats a request until its deadline, so elections and moves appear as latency.
//
//	result of an attempt                                    write                  read
//	not the leader; dropped by raft; no connection          retry                  retry
//	overloaded, disk full, waited too long for a lock       error, no effect       error
//	connection lost, or no answer in time                   ErrUnknownOutcome      retry
//	another leader's entry replaced the proposal            retry: no effect       -
//
// A Method is one kind of request. A node executes it on its own replicas or sends it to another node; the caller sees no
// difference.
package router

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
)

// Router routes the requests of one node, and dispatches those of other nodes. It is safe for concurrent use once Connect was
// called.
type Router struct {
	self  func() ring.NodeID
	peers *transport.Transport

	state   atomic.Pointer[meta.State]
	ring    atomic.Pointer[ring.Ring]
	leaders atomic.Pointer[[]atomic.Pointer[leadership]] // by partition, the metadata group last
	changed chan struct{}                                // holds a token when this node's leaderships must be announced

	leaderChanges atomic.Uint64 // raised after each change of leaders
	shares        atomic.Pointer[allShares]

	reach       *reach
	roundTrips  roundTrips
	hasMajority func(ring.PartitionID) bool // see SetMajority; nil: every partition has one
	isSick      func(ring.NodeID) bool      // see SetSick; nil: no node is
	handlers    [maxNumber + 1]Handler
	async       [maxNumber + 1]AsyncHandler
}

// New returns a Router. self is this node's number, 0 until it is a member.
func New(self func() ring.NodeID) *Router {
	r := &Router{self: self, changed: make(chan struct{}, 1), reach: newReach()}
	r.Handle(NumberReach, r.answerReach)
	r.Handle(NumberLeads, func(_ context.Context, _ ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
		return nil, r.learnAnnouncement(body)
	})
	return r
}

// Self is this node's number, 0 until it is a member.
func (r *Router) Self() ring.NodeID { return r.self() }

// Connect sets the connections to the other nodes. It must be called before requests are sent.
func (r *Router) Connect(peers *transport.Transport) { r.peers = peers }

// SetMajority sets a function that reports whether enough replicas of a partition run to elect a leader. It must be called before requests
// are sent.
func (r *Router) SetMajority(has func(ring.PartitionID) bool) { r.hasMajority = has }

// SetSick sets a function that reports whether a node is sick or short of disk space, so that stale reads do not prefer it. It must be called
// before requests are sent.
func (r *Router) SetSick(is func(ring.NodeID) bool) { r.isSick = is }

// Handler answers another node's request. body is what follows the partition.
type Handler func(ctx context.Context, from ring.NodeID, p ring.PartitionID, body []byte) ([]byte, error)

// Handle sets the handler of a method. It must be called before the transport starts.
func (r *Router) Handle(number Number, h Handler) { r.handlers[number] = h }

// HandleRequest dispatches another node's request (transport.Handler). A read whose answer does not fit into memory waits, and runs again.
func (r *Router) HandleRequest(ctx context.Context, from ring.NodeID, method uint8, body []byte) (uint8, []byte) {
	if len(body) < 2 || method > uint8(maxNumber) || r.handlers[method] == nil {
		return statusMalformed, nil
	}
	var resp []byte
	request := &traffic.Request{Context: ctx}
	err := budget.Of(ctx).Run(request, func() (err error) {
		resp, err = r.handlers[method](request, from, ring.PartitionID(binary.BigEndian.Uint16(body)), body[2:])
		return err
	})
	status := transport.StatusOK
	if err != nil {
		status, resp = EncodeError(err)
	}
	return r.WithWaits(status, request.Waits()), resp
}

// AsyncHandler takes another node's request that needs no goroutine while it waits. It must not block. within is the caller's
// remaining time.
type AsyncHandler func(p ring.PartitionID, body []byte, within time.Duration, respond transport.Respond)

// HandleAsync has h take the requests of a method in place of its Handler. It must be called before the transport starts.
func (r *Router) HandleAsync(number Number, h AsyncHandler) { r.async[number] = h }

// BeginRequest takes calls to be relayed, and requests that have an AsyncHandler (transport.Config.HandleAsync).
func (r *Router) BeginRequest(_ ring.NodeID, method uint8, within time.Duration, body []byte, respond transport.Respond) bool {
	switch {
	case method == uint8(NumberRelay):
		r.Relay(within, body, respond)
	case len(body) >= 2 && method <= uint8(maxNumber) && r.async[method] != nil:
		r.async[method](ring.PartitionID(binary.BigEndian.Uint16(body)), body[2:], within, respond)
	default:
		return false
	}
	return true
}
