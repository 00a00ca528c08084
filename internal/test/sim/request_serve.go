package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// What requests about transactions have beside the others.

// txnAttemptTime is the timeout of attempts that may have to wait for locks.
const txnAttemptTime = 400 * time.Millisecond

// Late copies of commands: maximum delay and frequency.
const (
	maxCopyDelay = 15 * time.Second
	lateCopyRate = 0.02
)

// replyFromOp returns the reply for a finished op. It encodes and decodes the data like a real node.
func (n *node) replyFromOp(r *request, op *worker.Op) reply {
	if op.View != nil {
		defer op.View.Close()
		return n.replyFromView(r, op.View)
	}
	result, err := command.DecodeResult(command.AppendResult(nil, op.Result))
	if err != nil {
		n.w.violate("node %s: reply for partition %d: %w", n.name, r.group, err)
	}
	return reply{outcome: answered, result: result}
}

// replyFromView returns the reply for a read.
func (n *node) replyFromView(r *request, v engine.View) reply {
	rep := reply{outcome: answered}
	var err error
	switch r.kind {
	case readKeySet:
		rep.keys, err = readKeys(v, r.group, r.keys)
	case readRecord:
		rep.record, err = r.read(v)
	default:
		look := engine.Reader(v)
		if n.w.cfg.Bugs.ReadExpired {
			look = unexpiring{v}
		}
		rep.item, err = storage.Get(look, r.group, r.key)
		if rep.found = err == nil; errors.Is(err, engine.ErrNotFound) {
			err = nil
		}
	}
	if err != nil {
		n.w.violate("node %s: read partition %d: %w", n.name, r.group, err)
	}
	return rep
}

func readKeys(v engine.View, p ring.PartitionID, keys [][]byte) (command.ReadSet, error) {
	set, err := storage.ReadKeys(v, p, keys, nil, func(int64) error { return nil })
	if err != nil {
		return set, err
	}
	return command.DecodeReadSet(command.AppendReadSet(nil, &set))
}

func readState(v engine.View, p ring.PartitionID, t command.TxnID) (command.TxnStatus, error) {
	st, err := storage.ReadTxn(v, p, t)
	if err != nil {
		return st, err
	}
	return command.DecodeTxnStatus(command.AppendTxnStatus(nil, &st))
}

// submit passes an attempt to the worker.
func (n *node) submit(wk *worker.Worker, r *request, serial int, op *worker.Op) {
	if !n.hasRoomFor(r, op) {
		n.respond(r, serial, replica.ErrDropped, reply{})
		return
	}
	count := 0
	op.Done = func(op *worker.Op) {
		if count++; count > 1 {
			n.w.violate("node %s answered a request of partition %d %d times", n.name, r.group, count)
			return
		}
		n.unanswered--
		r.noteLateResult(serial, op.Err)
		n.applied(r)
		n.probeCommand(Leader, r, StepReply, false)
		n.opDone(op, r, serial)
		n.probeCommand(Leader, r, StepReply, true)
	}
	n.unanswered++
	n.probeCommand(Leader, r, StepPropose, false)
	n.proposed(r)
	wk.Submit(op)
	n.probeCommand(Leader, r, StepPropose, true)
}

func (n *node) op(r *request) *worker.Op {
	op := &worker.Op{Group: r.group, Kind: worker.Read, Deadline: n.w.now + (r.deadline-n.w.now)*7/8}
	switch r.kind {
	case readKey:
		op.Keys, op.Exact = [][]byte{r.key}, true
	case readKeySet:
		op.Keys, op.Exact = r.keys, true
	case readRecord:
		op.Exact = true
	case writeKey, txnCommand:
		op.Kind, op.Data = worker.Write, slices.Clone(r.data)
		if change := n.w.cfg.Bugs.Command; change != nil {
			op.Data = change(n.w.rng, op.Data)
		}
	}
	if r.ignoreLocks {
		op.Keys = nil
	}
	return op
}

// opDone is called by the worker during its turn. It only plans events.
func (n *node) opDone(op *worker.Op, r *request, serial int) {
	if op.Err != nil {
		n.respond(r, serial, op.Err, reply{outcome: answered, result: op.Result})
		return
	}
	n.respond(r, serial, nil, n.replyFromOp(r, op))
}

// readMembers answers a request for the members of a group, after ReadIndex.
func (n *node) readMembers(r *request, serial int) {
	members, leads := n.worker.Members(r.group)
	if !leads {
		n.respond(r, serial, replica.ErrDropped, reply{})
		return
	}
	n.respond(r, serial, nil, reply{outcome: answered, members: members})
}

// unexpiring is a view in which keys do not expire, see Bugs.ReadExpired.
type unexpiring struct{ engine.Reader }

// Get hides the partition's metadata, which has the expiry threshold.
func (e unexpiring) Get(key []byte) ([]byte, error) {
	if len(key) == 4 && key[2] == 0 {
		return nil, engine.ErrNotFound
	}
	return e.Reader.Get(key)
}

// respond sends the reply to the gateway.
func (n *node) respond(r *request, serial int, err error, rep reply) {
	if d, ok := n.w.net.transmit(n, r.gateway); ok {
		n.w.after(d, func() { r.receiveReply(n.id, serial, err, rep) })
	}
}
