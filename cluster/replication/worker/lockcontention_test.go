package worker_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// contention runs many transactions, plain writes and reads in both groups of a node. Each transaction moves 1 between two
// counters of a group, in one group or in both. So the sum of a group's counters stays 0.
type contention struct {
	*testNode
	t       *rapid.T
	rng     *rand.Rand
	pending []func() // events that can happen next, in any order
	open    int      // not yet done
	reads   int
}

// client is a transaction with its coordinator.
type client struct {
	seq     uint64
	age     command.Millis
	groups  []ring.PartitionID
	from    string
	to      string
	attempt command.Attempt
	yes     map[ring.PartitionID]bool
	done    bool
}

func (c *contention) later(fn func()) { c.pending = append(c.pending, fn) }

// run processes events until none is left, with a turn now and then.
func (c *contention) run() {
	for len(c.pending) > 0 || c.open > 0 {
		if len(c.pending) > 0 {
			i := c.rng.IntN(len(c.pending))
			fn := c.pending[i]
			c.pending = append(c.pending[:i], c.pending[i+1:]...)
			fn()
		}
		if len(c.pending) == 0 || c.rng.IntN(3) == 0 {
			if err := c.turn(); err != nil {
				c.t.Fatal(err)
			}
		}
		if len(c.pending) == 0 && c.open > 0 && !c.worker.Busy() {
			c.t.Fatalf("%d never end", c.open)
		}
	}
}

func (c *contention) begin(m *client) {
	m.attempt++
	m.yes = make(map[ring.PartitionID]bool)
	if m.attempt > 3 {
		c.t.Fatalf("transaction %d was refused %d times", m.seq, m.attempt-1)
	}
	for _, p := range m.groups {
		c.prepare(m, p)
		if m.attempt > 1 {
			return
		}
	}
}

func (c *contention) prepare(m *client, p ring.PartitionID) {
	a := m.attempt
	c.later(func() {
		op := m.part(p, a).command(command.KindPrepare, func(t *command.Txn) { t.Prepare = m.moves(p, a) })
		op.Done = func(op *worker.Op) {
			reply := op.Result.Txn
			c.later(func() { c.hear(m, p, a, reply, op.Err) })
		}
		c.worker.Submit(op)
	})
}

func (m *client) part(p ring.PartitionID, a command.Attempt) txnPart {
	return txnPart{p: p, seq: m.seq, attempt: a, groups: m.groups}
}

func (m *client) moves(p ring.PartitionID, a command.Attempt) *command.Prepare {
	add := func(name string, by int64) command.TxnOp {
		return command.TxnOp{Kind: command.OpAdd, Key: []byte(keyIn(p, name)), By: by}
	}
	return &command.Prepare{
		Protocol: command.Auto, Participants: m.groups, Partitions: 2, StartTS: m.age, Ordered: a > 1,
		Then: []command.TxnOp{add(m.from, -1), add(m.to, 1)},
	}
}

func (c *contention) hear(m *client, p ring.PartitionID, a command.Attempt, reply *command.TxnReply, err error) {
	if err != nil {
		c.t.Fatal(err)
	}
	if m.attempt != a || m.done {
		return
	}
	if reply.Kind != command.ReplyYes {
		for _, p := range m.groups {
			c.later(func() { c.worker.Submit(ignoreResult(m.part(p, a).abort())) })
		}
		c.begin(m)
		return
	}
	m.yes[p] = true
	for _, p := range m.groups {
		if m.yes[p] {
			continue
		}
		if a > 1 {
			c.prepare(m, p)
		}
		return
	}
	m.done = true
	for _, p := range m.groups {
		c.open++
		c.later(func() {
			op := m.part(p, a).commit()
			op.Done = func(op *worker.Op) {
				c.open--
				if op.Err != nil || op.Result.Txn.Kind != command.ReplyAck {
					c.t.Fatalf("commit of %d: %+v, %v", m.seq, op.Result.Txn, op.Err)
				}
			}
			c.worker.Submit(op)
		})
	}
	c.open--
}

// look reads both counters of a group as of one moment.
func (c *contention) look(p ring.PartitionID) {
	op := read(p, "a", "b")
	op.Exact = true
	op.Done = func(op *worker.Op) {
		c.open--
		if op.Err != nil {
			c.t.Fatal(op.Err)
		}
		defer op.View.Close()
		if a, b := counter(c.t, op.View, p, "a"), counter(c.t, op.View, p, "b"); a+b != 0 {
			c.t.Fatalf("partial transaction visible: %d and %d", a, b)
		}
		c.reads++
	}
	c.checker.confirmRead(op)
	c.worker.Submit(op)
}

func counter(t *rapid.T, v engine.Reader, p ring.PartitionID, name string) int {
	set, err := storage.ReadKeys(v, p, [][]byte{[]byte(keyIn(p, name))}, nil, func(int64) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	if set.Items[0].Version == 0 {
		return 0
	}
	n, err := strconv.Atoi(string(set.Items[0].Value))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestContention checks that every transaction ends, with the real log, state machine and lock queue.
func TestContention(t *testing.T) {
	seed.Check(t, func(rt *rapid.T) {
		c := &contention{testNode: ready(t), t: rt, rng: rand.New(rand.NewPCG(rapid.Uint64().Draw(rt, "seed"), 1))}
		for i := range rapid.IntRange(1, 8).Draw(rt, "transactions") {
			m := &client{seq: uint64(i + 1), age: command.Millis(c.rng.IntN(5)), groups: []ring.PartitionID{0, 1}, from: "a", to: "b"}
			if c.rng.IntN(2) == 0 {
				m.from, m.to = m.to, m.from
			}
			if g := c.rng.IntN(4); g < 2 {
				m.groups = []ring.PartitionID{ring.PartitionID(g)}
			}
			c.open++
			c.later(func() { c.begin(m) })
		}
		for i := range rapid.IntRange(0, 8).Draw(rt, "others") {
			c.open++
			p := ring.PartitionID(c.rng.IntN(2))
			if i%2 == 0 {
				c.later(func() { c.look(p) })
				continue
			}
			c.later(func() {
				op := put(p, keyIn(p, fmt.Sprintf("other%d", i)), "v")
				op.Done = func(op *worker.Op) { c.open-- }
				c.worker.Submit(op)
			})
		}
		c.run()
		for _, g := range c.worker.Status() {
			if g.InDoubt != 0 || g.KeyLockWaiters != 0 || g.Alarms != 0 {
				rt.Fatalf("idle: %+v", g)
			}
		}
	})
}
