package router

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
)

// Number identifies a method on the wire. Numbers and encodings never change: nodes of the previous release take part. A new
// method is called only at nodes whose feature level has it (transport.Transport.Level).
type Number uint8

// The methods. Every request begins with the partition, u16 big-endian; where none is named these two bytes are unused.
const (
	NumberWrite Number = 1 // command → result
	NumberGet   Number = 2 // flags, key → item
	NumberScan  Number = 3 // unused partition, page of several partitions → items

	NumberTransact Number = 5 // command of the commit protocol → result
	NumberReadKeys Number = 6 // keys and names of locks → read set
	NumberTxnState Number = 7 // transaction ID → transaction status
	NumberAskTxn   Number = 8 // unused partition, request to a coordinator → its answer

	NumberLease     Number = 9  // command about a client lock → result; an acquisition is answered when its wait ends
	NumberReadLease Number = 10 // name → client lock

	NumberReadIndex Number = 11 // unused partition, readindex.Request → readindex.Response

	NumberStoredAnswer Number = 12 // key and body hash of an idempotency key → stored answer, empty if there is none

	NumberAppliedIndex Number = 16 // nothing → index, u64
	NumberHistory      Number = 17 // unused partition, positions in the change logs → changes

	NumberMembers Number = 18 // nothing → members of the raft group

	NumberReach Number = 19 // unused partition → nodes that the other one has streams to, u32 each
	NumberRelay Number = 20 // see appendRelay → the receiver's status and answer
	NumberLeads Number = 21 // see appendLeads → nothing; for nodes that announcements do not reach

	NumberKeyRecord Number = 22 // key and body hash of an idempotency key → what is stored for it

	NumberReport Number = 23 // unused partition, question of package monitor → answer, both JSON

	NumberBackup  Number = 24 // unused partition, a step of a backup as JSON → its result
	NumberRestore Number = 25 // command that restores a backup, or a suspend → result

	NumberFollowerRead Number = 26 // unused partition, readindex.Request with Reads → readindex.Response

	NumberReplicaCheck Number = 27 // question of package selfcheck → answer, both JSON

	NumberProbe Number = 28 // unused partition, alarm, time of an fsync → report of package balancer, JSON

	NumberAppliedIndexes Number = 29 // unused partition, partitions → an index of each, 0 if the node does not lead it
	NumberSnapshot       Number = 30 // a step of reading a range as of one moment → its result
	NumberSnapshotNotice Number = 31 // unused partition, end of a view → nothing

	NumberBatch     Number = 32 // unused partition, gets and writes → the results that are known, and a ticket for the others
	NumberBatchRest Number = 33 // unused partition, ticket → as NumberBatch

	NumberGroups Number = 34 // unused partition, groups → the members of those that the node leads, both JSON
	NumberStart  Number = 35 // unused partition, what a start changes in the metadata group as JSON → nothing

	NumberRangeCut Number = 38 // unused partition, a step of package rangecut → its result, both JSON

	NumberReadParts Number = 40 // unused partition, keys of several partitions → a read set of each, or none

	NumberAskPort Number = 45 // unused partition, question of a Redis port → its answer
	NumberReserve Number = 46 // a reservation and its keys → read set; without keys it is released

	NumberLostKeys Number = 48 // a step of giving up lost keys → its result, both JSON

	NumberCopyProgress Number = 49 // progress of a raft snapshot that the caller receives, as JSON → nothing

	NumberQuery   Number = 50 // unused partition, ID of a field index, page of several partitions → items
	NumberIndexes Number = 51 // unused partition, question of package indexes → report, both JSON

	NumberVacuumTask     Number = 52 // unused partition, a task of package vacuum → its state, both JSON
	NumberVacuumProgress Number = 53 // nothing → how far the leader of the metadata group is with a vacuum, as JSON

	NumberDefinitions Number = 54 // as NumberScan, but only for the keys that may define consumer groups; since level 18
	NumberTotals      Number = 55 // unused partition, a total of an open view as JSON → its groups; since level 18

	maxNumber = NumberTotals
)

// Method is one kind of request: how it travels, and how a node executes it on its own replicas.
type Method[Req, Resp any] struct {
	number         Number
	encodeRequest  func(p ring.PartitionID, req Req) []byte
	decodeResponse func(b []byte) (Resp, error)
	local          func(ctx context.Context, p ring.PartitionID, req Req) (Resp, error)
}

// Register returns a method, and has r answer other nodes' requests by it. What encodeRequest returns must begin with
// AppendPartition; decodeRequest gets the rest. local executes a request on this node.
func Register[Req, Resp any](
	r *Router, number Number,
	encodeRequest func(p ring.PartitionID, req Req) []byte, decodeRequest func(b []byte) (Req, error),
	encodeResponse func(resp Resp) []byte, decodeResponse func(b []byte) (Resp, error),
	local func(ctx context.Context, p ring.PartitionID, req Req) (Resp, error),
) Method[Req, Resp] {
	r.Handle(number, func(ctx context.Context, _ ring.NodeID, p ring.PartitionID, body []byte) ([]byte, error) {
		req, err := decodeRequest(body)
		if err != nil {
			return nil, err
		}
		resp, err := local(ctx, p, req)
		if err != nil {
			return nil, err
		}
		return encodeResponse(resp), nil
	})
	return Method[Req, Resp]{number, encodeRequest, decodeResponse, local}
}

// AppendPartition begins a request.
func AppendPartition(dst []byte, p ring.PartitionID) []byte { return append(dst, byte(p>>8), byte(p)) }

// CallNode executes a request on one node, which may be this one.
func CallNode[Req, Resp any](ctx context.Context, r *Router, to ring.NodeID, m *Method[Req, Resp], p ring.PartitionID, req Req) (Resp, error) {
	if to == r.self() {
		return m.local(ctx, p, req)
	}
	b, err := r.Send(ctx, to, m.number, m.encodeRequest(p, req))
	if err != nil {
		var none Resp
		return none, DecodeError(p, err)
	}
	return m.decodeResponse(b)
}

// Call executes a request on the leader of p, or with Options.Stale on any replica. Each attempt encodes the request anew, since
// the worker changes commands in place. Errors are those of Route.
func Call[Req, Resp any](ctx context.Context, r *Router, m *Method[Req, Resp], p ring.PartitionID, o Options, req Req) (Resp, error) {
	return Read(ctx, r, m, p, o, req, nil)
}

// Read is Call for a request whose response needs memory. This node's replicas take that before they read. If another node has answered,
// Read calls admit unless that is nil, and drops the response after an error.
func Read[Req, Resp any](
	ctx context.Context, r *Router, m *Method[Req, Resp], p ring.PartitionID, o Options, req Req, admit func(Resp) error,
) (resp Resp, err error) {
	var from ring.NodeID
	err = r.Route(ctx, p, o, func(ctx context.Context, to ring.NodeID) (err error) {
		from = to
		resp, err = CallNode(ctx, r, to, m, p, req)
		return err
	})
	if err == nil && admit != nil && from != r.self() {
		err = admit(resp)
	}
	if err != nil {
		var none Resp
		return none, err
	}
	return resp, nil
}

// Repeat executes a write that may be applied twice on the leader of p. repeated reports whether an attempt without an answer may have
// had an effect. If so, any error is an ErrUnknownOutcome. Otherwise errors are those of WriteError.
func Repeat[Req, Resp any](
	ctx context.Context, r *Router, m *Method[Req, Resp], p ring.PartitionID, req Req,
) (resp Resp, repeated bool, err error) {
	err = WriteError(r.Route(ctx, p, Options{Repeatable: true}, func(ctx context.Context, to ring.NodeID) (err error) {
		if !repeated && traffic.IsAbandoned(ctx) {
			return traffic.ErrAbandoned
		}
		resp, err = CallNode(ctx, r, to, m, p, req)
		repeated = repeated || err != nil && !NotApplied(err)
		return err
	}))
	if err != nil && repeated && !errors.Is(err, ErrUnknownOutcome) {
		err = UnknownOutcome(err)
	}
	return resp, repeated, err
}
