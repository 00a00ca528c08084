package keys

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// A call has one answer, and a slow operation must not delay the others. So a leader answers a forwarded batch as soon as it has
// results. If operations are unfinished, the answer has a ticket, with which the sender asks for further results. No operation is
// sent twice.

// ticketLife is how long a leader keeps a batch whose sender does not ask for the rest. The sender does that at once.
const ticketLife = 10 * time.Second

// restPause is the time after which a sender asks for the rest again, if its question was not delivered.
const restPause = 20 * time.Millisecond

// maxForwarded limits the operations of a message. It is higher than the limit for clients, so that a later build can raise that.
const maxForwarded = 1 << 13

// message is the part of a batch that one other node executes.
type message struct {
	to       ring.NodeID
	ops      []int // indexes in the batch; -1 for those that were answered
	accepted bool  // the node has begun to execute it
}

func (b *batch) send(ctx context.Context, m *message) {
	until, _ := ctx.Deadline()
	b.inbox.call(b.store.cfg.Router, m, until, router.NumberBatch, b.encodeMessage(m))
}

// call sends a message, or asks for the rest of its results. If the answer has a ticket, the callback asks on: the batch may be writing
// to a slow client for longer than ticketLife.
func (in *inbox) call(r *router.Router, m *message, until time.Time, method router.Number, body []byte) {
	in.expect(fromPeer, 1)
	in.send(r, m, until, method, body)
}

func (in *inbox) send(r *router.Router, m *message, until time.Time, method router.Number, body []byte) {
	r.SendAsync(m.to, method, until, body, func(answer []byte, waits traffic.Waits, err error) {
		if method == router.NumberBatchRest && errors.Is(err, transport.ErrUnreachable) && r.Reaches(m.to) && !in.abandoned.Load() {
			time.AfterFunc(restPause, func() { in.send(r, m, until, method, body) }) // a relay has stopped, but the leader has the results
			return
		}
		ticket, _ := binary.Uvarint(answer) // 0 if it is malformed
		in.post(event{source: fromPeer, message: m, answer: answer, waits: waits, err: err})
		if err == nil && ticket != 0 && !in.abandoned.Load() {
			in.call(r, m, until, router.NumberBatchRest, binary.AppendUvarint(router.AppendPartition(nil, 0), ticket))
		}
	})
}

// answered takes the answer to a call.
func (b *batch) answered(ctx context.Context, m *message, answer []byte, err error) {
	var ticket uint64
	if err == nil {
		m.accepted = true
		ticket, err = b.takeResults(budget.Of(ctx), m, answer)
	} else if !errors.Is(err, transport.ErrOverloaded) {
		traffic.Of(ctx).BeginLeaderWait()
	}
	if err == nil && ticket != 0 {
		return
	}
	if err == nil {
		err = router.ErrMalformed // if an operation has no result
	}
	err = router.DecodeError(0, err)
	// Once the node has accepted the message, the error of a later call says nothing about the operations.
	unsent := !m.accepted && (transport.Unsent(err) || errors.Is(err, router.ErrMalformed))
	for _, i := range m.ops {
		switch {
		case i < 0 || b.Ops[i].stage != inBatch:
		case unsent || b.Ops[i].Get:
			b.leave(i)
		default:
			b.end(i, router.UnknownOutcome(err))
		}
	}
}

// takeResults takes the results in an answer, and returns its ticket.
func (b *batch) takeResults(claim *budget.Claim, m *message, answer []byte) (ticket uint64, err error) {
	d := codec.NewDecoder(answer)
	for ticket = d.Uvarint(); len(d.Rest) > 0; {
		at, status, body := d.UpTo(uint64(len(m.ops)-1)), d.Byte(), d.Bytes()
		i := m.ops[at]
		if d.Err != nil || i < 0 {
			return 0, router.ErrMalformed
		}
		if b.Ops[i].stage == inBatch { // otherwise it was given up
			b.takeResult(claim, i, m.to, status, body, len(answer))
		}
		m.ops[at] = -1
	}
	return Decoded(&d, ticket)
}

// takeResult takes one result, which is a part of an answer of so many bytes.
func (b *batch) takeResult(claim *budget.Claim, i int, from ring.NodeID, status uint8, body []byte, answerBytes int) {
	op := &b.Ops[i]
	if status != transport.StatusOK {
		b.failed(i, from, router.DecodeError(op.Item.Partition, &transport.StatusError{Status: status, Body: body}))
		return
	}
	if !op.Get {
		res, err := command.DecodeResult(body)
		b.written(i, from, res, err)
		return
	}
	item, err := decodeItem(body)
	if err == nil {
		err = b.admit(claim, int64(len(item.Value)))
	}
	if err != nil {
		b.failed(i, from, err)
		return
	}
	if answerBytes > budget.Small && len(body) < answerBytes/2 { // the claim has only the value, which would keep the whole answer
		item.Key, item.Value = bytes.Clone(item.Key), bytes.Clone(item.Value)
	}
	op.Item = item
	b.end(i, nil)
}

// serve executes a batch that another node has forwarded. After an error nothing was executed.
func (bs *Batches) serve(ctx context.Context, _ ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
	req, lockWait, err := decodeMessage(body)
	if err != nil {
		return nil, err
	}
	b := bs.newBatch(req)
	b.forwarded, b.lockWait = true, lockWait
	for i := range b.Ops {
		switch op := &b.Ops[i]; {
		case ctx.Err() != nil:
			b.leave(i)
		case op.Get:
			b.gets = append(b.gets, i)
		default:
			b.addCommand(i, op.cmd)
			op.cmd = nil
		}
	}
	bs.unfinished.Add(1)
	b.dispatch(ctx)
	return bs.nextAnswer(ctx, b), nil
}

// serveRest answers a request for further results.
func (bs *Batches) serveRest(ctx context.Context, _ ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
	d := codec.NewDecoder(body)
	ticket, err := Decoded(&d, d.Uvarint())
	if err != nil {
		return nil, err
	}
	b := bs.unpark(ticket)
	if b == nil {
		return nil, replica.ErrOutcomeUnknown
	}
	return bs.nextAnswer(ctx, b), nil
}

// nextAnswer waits until operations of a forwarded batch have ended, and encodes their results.
func (bs *Batches) nextAnswer(ctx context.Context, b *batch) []byte {
	for len(b.ended) == 0 && b.open > 0 {
		b.await(ctx)
	}
	var ticket uint64
	if b.open > 0 {
		ticket = rand.Uint64() | 1 // random, so that no ticket of an earlier process is valid
	}
	answer := b.encodeAnswer(ticket)
	for _, i := range b.ended {
		b.Ops[i].Item = Item{}
	}
	if b.ended = b.ended[:0]; ticket != 0 {
		bs.park(ticket, b)
	} else {
		bs.unfinished.Add(-1)
	}
	return answer
}

// Finished reports whether the senders of all forwarded batches have got their last results. If a node stops before that, the outcome of
// the remaining writes is unknown.
func (bs *Batches) Finished() bool { return bs.unfinished.Load() == 0 }

func (bs *Batches) park(ticket uint64, b *batch) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.parked[ticket] = b
	time.AfterFunc(ticketLife, func() {
		if left := bs.unpark(ticket); left != nil {
			left.inbox.abandoned.Store(true)
			bs.unfinished.Add(-1)
		}
	})
}

// unpark removes the batch of a ticket, and returns it; nil if there is none.
func (bs *Batches) unpark(ticket uint64) *batch {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	b := bs.parked[ticket]
	delete(bs.parked, ticket)
	return b
}

// encodeMessage encodes, behind two unused bytes: the wait for locks in ms (0: the longest), ValueBytes, TotalBytes, the number of
// operations, and of each the partition, a byte that is 1 for a get, and its key or command.
func (b *batch) encodeMessage(m *message) []byte {
	size := 32
	for _, i := range m.ops {
		size += len(b.Ops[i].Key) + len(b.Ops[i].Value) + len(b.Ops[i].ContentType) + 48
	}
	dst := codec.AppendUvarints(router.AppendPartition(make([]byte, 0, size), 0),
		uint64(b.lockWait/time.Millisecond), uint64(b.ValueBytes), uint64(b.room.Load()), uint64(len(m.ops)))
	for _, i := range m.ops {
		op := &b.Ops[i]
		dst = append(binary.AppendUvarint(dst, uint64(op.Item.Partition)), codec.BoolByte(op.Get))
		if op.Get {
			dst = codec.AppendBytes(dst, op.Key)
		} else {
			dst = codec.AppendBytes(dst, op.command())
		}
	}
	return dst
}

// decodeMessage copies keys and commands: raft keeps recent entries in memory, and they would keep the whole message.
func decodeMessage(body []byte) (req Batch, lockWait time.Duration, err error) {
	d := codec.NewDecoder(body)
	lockWait, req.ValueBytes, req.TotalBytes = nextMillis(&d, math.MaxInt64), int64(d.UpTo(math.MaxInt64)), int64(d.UpTo(math.MaxInt64))
	n := d.Count(4)
	if n > maxForwarded {
		return Batch{}, 0, router.ErrMalformed
	}
	req.Ops = make([]BatchOp, n)
	for i := range req.Ops {
		op := &req.Ops[i]
		if op.Item.Partition, op.Get = NextPartition(&d), d.Bool(); op.Get {
			op.Key = bytes.Clone(d.NonEmpty())
		} else {
			op.cmd = bytes.Clone(d.NonEmpty())
		}
	}
	req, err = Decoded(&d, req)
	return req, lockWait, err
}

// encodeAnswer encodes the ticket, 0 if all operations have ended, and then results to the end. Each has its position in the message, and
// the status and the body of the answer to a single call. The status of engine.ErrTooLarge says that a get exceeds a limit.
func (b *batch) encodeAnswer(ticket uint64) []byte {
	size := binary.MaxVarintLen64
	for _, i := range b.ended {
		size += len(b.Ops[i].Item.Key) + len(b.Ops[i].Item.Value) + 32
	}
	dst := binary.AppendUvarint(make([]byte, 0, size), ticket)
	var body []byte
	for _, i := range b.ended {
		op, status := &b.Ops[i], transport.StatusOK
		switch {
		case op.Err != nil:
			status, body = router.EncodeError(op.Err)
		case op.Get:
			body = AppendItem(body[:0], &op.Item)
		default:
			body = command.AppendResult(body[:0], command.Result{Status: op.Status, Version: op.Item.Version})
		}
		dst = codec.AppendBytes(append(binary.AppendUvarint(dst, uint64(i)), status), body)
	}
	return dst
}
