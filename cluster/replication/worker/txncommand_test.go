package worker_test

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// ready returns a node that leads both partitions of its cluster.
func ready(t *testing.T) *testNode {
	t.Helper()
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	return m
}

// keyIn returns a key of partition p of two, made from name.
func keyIn(p ring.PartitionID, name string) string {
	rg, err := ring.New(2)
	if err != nil {
		panic(err)
	}
	for i := 0; ; i++ {
		if k := fmt.Sprintf("%s.%d", name, i); rg.Partition([]byte(k)) == p {
			return k
		}
	}
}

// tokenIn returns an idempotency key whose record is in partition p of two.
func tokenIn(p ring.PartitionID) *command.IdempotencyKey {
	rg, err := ring.New(2)
	if err != nil {
		panic(err)
	}
	tok := &command.IdempotencyKey{BodyHash: [32]byte{1}}
	for rg.Partition(tok.Hash[:]) != p {
		tok.Hash[0]++
	}
	return tok
}

// txnPart is the part of a transaction in one group.
type txnPart struct {
	p       ring.PartitionID
	seq     uint64
	attempt command.Attempt // 0: 1
	age     command.Millis
	kind    command.Kind // 0: KindPrepare
	puts    []string     // names of keys: X
	gets    []string     // S
	groups  []ring.PartitionID
	value   string
	token   bool // with an idempotency token, the same for all
	last    bool // a single of the last agent
	ordered bool // also in attempt 1
}

func (c txnPart) id() command.TxnID { return command.TxnID{Node: 1, Incarnation: 1, Seq: c.seq} }

func (c txnPart) op() *worker.Op {
	pr := &command.Prepare{Protocol: command.Auto, Participants: c.groups, Partitions: 2, StartTS: c.age}
	pr.Ordered = c.ordered || c.attempt > 1
	if c.last {
		c.kind, pr.Others = command.KindSingle, command.OthersVoted|command.OthersHold|command.OthersThen
	}
	if c.kind == 0 {
		c.kind = command.KindPrepare
	}
	if c.kind == command.KindSingle && !c.last {
		pr.Protocol = command.OnePhase
	}
	if len(c.groups) == 0 {
		pr.Participants = []ring.PartitionID{c.p}
	}
	for i, k := range c.puts {
		pr.Then = append(pr.Then, command.TxnOp{Index: uint32(i), Kind: command.OpPut, Key: []byte(keyIn(c.p, k)), Value: []byte(c.value)})
	}
	for i, k := range c.gets {
		pr.Then = append(pr.Then, command.TxnOp{Index: uint32(len(c.puts) + i), Kind: command.OpGet, Key: []byte(keyIn(c.p, k))})
	}
	if c.token {
		pr.IdempotencyKey = tokenIn(c.p)
	}
	return c.command(c.kind, func(t *command.Txn) { t.Prepare = pr })
}

// command returns another command for the same attempt.
func (c txnPart) command(kind command.Kind, change func(*command.Txn)) *worker.Op {
	t := &command.Txn{ID: c.id(), Attempt: max(1, c.attempt), Primary: c.p}
	if len(c.groups) > 0 {
		t.Primary = c.groups[0]
	}
	if change != nil {
		change(t)
	}
	cmd := command.Command{Kind: kind, Txn: t}
	return &worker.Op{Group: c.p, Kind: worker.Write, Data: command.Append(nil, &cmd)}
}

func (c txnPart) commit() *worker.Op {
	return c.command(command.KindCommit, func(t *command.Txn) { t.Decision = command.DecideThen })
}

func (c txnPart) abort() *worker.Op { return c.command(command.KindAbort, nil) }

// askAndSettle submits a request and expects an answer at once.
func (m *testNode) askAndSettle(op *worker.Op) command.Result {
	m.t.Helper()
	a := m.ask(op)
	m.settle()
	a.want(m.t, nil)
	return op.Result
}

// vote returns the answer to a prepare.
func (m *testNode) vote(c txnPart) command.ReplyKind {
	m.t.Helper()
	return reply(m.t, m.askAndSettle(c.op())).Kind
}

func reply(t testing.TB, res command.Result) *command.TxnReply {
	t.Helper()
	if res.Status != command.StatusTxn || res.Txn == nil {
		t.Fatalf("no reply about a transaction: %+v", res)
	}
	return res.Txn
}

// askAndWait submits a request and expects no answer yet.
func (m *testNode) askAndWait(op *worker.Op) *answer {
	m.t.Helper()
	a := m.ask(op)
	m.settle()
	a.wantPending(m.t)
	return a
}

func (a *answer) wantPending(t testing.TB) {
	t.Helper()
	if a.times != 0 {
		t.Fatalf("answered with %+v, %v; it should wait", a.op.Result.Txn, a.err)
	}
}

func (a *answer) wantReply(t testing.TB, kind command.ReplyKind, reason command.Reason) {
	t.Helper()
	a.want(t, nil)
	if r := reply(t, a.op.Result); r.Kind != kind || r.Reason != reason {
		t.Fatalf("reply %d for reason %d; want %d for %d", r.Kind, r.Reason, kind, reason)
	}
}

func read(p ring.PartitionID, keys ...string) *worker.Op {
	op := &worker.Op{Group: p, Kind: worker.Read}
	for _, k := range keys {
		op.Keys = append(op.Keys, []byte(keyIn(p, k)))
	}
	return op
}
