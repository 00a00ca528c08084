package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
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
	rep := reply{outcome: answered}
	var err error
	switch r.kind {
	case txnCommand, lockCommand:
		rep.result, err = command.DecodeResult(command.AppendResult(nil, op.Result))
	case readKeySet:
		rep.keys, err = readKeys(op.View, r.group, r.keys)
	case readRecord:
		rep.record, err = r.read(op.View)
	}
	if op.View != nil {
		op.View.Close()
	}
	if err != nil {
		n.w.violate("node %s: reply for partition %d: %w", n.name, r.group, err)
	}
	return rep
}

func readKeys(v engine.View, p ring.PartitionID, keys [][]byte) (command.ReadSet, error) {
	set, err := storage.ReadKeys(v, p, keys, nil)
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
		op.Keys = [][]byte{r.key}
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
	err := op.Err
	if err == nil && r.kind >= txnCommand {
		n.respond(r, serial, nil, n.replyFromOp(r, op))
		return
	}
	if err == nil && r.kind != writeKey {
		// The worker continues before the goroutine of the request runs.
		n.runConcurrently(n.schedulingDelay(), func() { n.read(r, serial) })
		return
	}
	n.respond(r, serial, err, reply{outcome: answered, result: op.Result})
}

// read reads this node's replica after ReadIndex, like package cluster.
func (n *node) read(r *request, serial int) {
	rep := reply{outcome: answered}
	if r.kind == readMembers {
		var leads bool
		rep.members, leads = n.worker.Members(r.group)
		if !leads {
			n.respond(r, serial, replica.ErrDropped, rep)
			return
		}
		n.respond(r, serial, nil, rep)
		return
	}
	v := n.engine.View()
	defer v.Close()
	if m, err := layout.ReadMeta(v, r.group); err == nil && m.Applied == 0 {
		n.respond(r, serial, &replica.NotLeaderError{Partition: r.group}, rep)
		return
	}
	look := engine.Reader(v)
	if n.w.cfg.Bugs.ReadExpired {
		look = unexpiring{v}
	}
	item, err := storage.Get(look, r.group, r.key)
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		n.w.violate("node %s: read %q: %w", n.name, r.key, err)
		return
	}
	rep.found, rep.item = err == nil, item
	n.respond(r, serial, nil, rep)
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
