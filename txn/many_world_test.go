package txn_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// world has groups, coordinating nodes, recoveries and clients under one seeded scheduler. Every message may be lost, delayed,
// duplicated and reordered. Every process but the groups may die at any moment, or sleep and continue.
type world struct {
	rng       *rand.Rand
	weights   weights
	now       time.Time
	faults    faults
	protocols []command.Protocol
	ring      *ring.Ring
	groups    []*modelGroup
	keys      []string
	nodes     []*node
	lastInc   uint32
	procs     []*proc
	commands  []sentCommand
	replies   []answer
	clients   *clients
	judge     *judge
	shadow    *shadow // the real participants, beside the model; may be nil
	reliable  bool    // no more faults
	trace     *strings.Builder
}

// node coordinates transactions. tracker belongs to the current incarnation; processes of an older one keep theirs.
type node struct {
	id     ring.NodeID
	ledger *txn.WatermarkTracker
	nonce  uint64
}

// proc is one running state machine.
type proc struct {
	name    string
	core    core
	effects func(*txn.Effects)
	mark    func() uint64 // the watermark of its commands
	bend    func(*txn.Reply)
	change  func(*txn.Command) *txn.Command // see bendCommand; may be nil
	wake    time.Time
	over    bool
	asleep  bool
	node    *node            // it dies with this node; nil for recoveries
	ended   func()           // called when it finishes or dies; may be nil
	cut     ring.PartitionID // it cannot reach this group while there are faults; 0 for none
}

// command is a message to a group, answer one from a group.
type sentCommand struct {
	from    *proc
	send    txn.Command
	applied bool // this is a copy
}

type answer struct {
	to    *proc
	reply txn.Reply
}

type worldConfig struct {
	seed      uint64
	groups    int
	protocols []command.Protocol
	faults    faults
	weights   weights
	shadow    bool // with real participants
	trace     bool
}

// weights are relative frequencies of events.
type weights struct {
	crash, wake, recover, die, status, sweep, lose, restart, act int // faults
	transact, put, read                                          int // operations of clients
	operations                                                   int // maximum in a run
	copies                                                       int // percent of commands
	cut                                                          int // percent of processes
	wide                                                         int // percent of transactions that span all groups
	contended                                                    int // percent of transactions with a contended group; 0: no last agents
	ranges                                                       int // percent of keys that transactions read by a range
}

func usual() weights {
	return weights{
		crash: 1, wake: 1, recover: 2, die: 1, status: 1, sweep: 1, lose: 1, restart: 1, act: 7,
		transact: 60, put: 15, read: 25, operations: 12, copies: 15, cut: 15,
	}
}

// pick returns an index with the probability of its weight.
func (w *world) pick(weights ...int) int {
	sum := 0
	for _, x := range weights {
		sum += x
	}
	r := w.rng.IntN(sum)
	for i, x := range weights {
		if r -= x; r < 0 {
			return i
		}
	}
	return 0
}

func newWorld(cfg worldConfig) *world {
	rg, err := ring.New(64)
	if err != nil {
		panic(err)
	}
	w := &world{
		rng:       rand.New(rand.NewPCG(cfg.seed, 7)),
		weights:   cfg.weights,
		now:       time.Unix(1_000_000, 0),
		faults:    cfg.faults,
		protocols: cfg.protocols,
		ring:      rg,
	}
	if cfg.trace {
		w.trace = &strings.Builder{}
	}
	w.judge = newJudge(w)
	for i := range cfg.groups {
		g := newModelGroup(ring.PartitionID(1+3*i), cfg.faults)
		g.saw = func(t command.TxnID, a command.Attempt, s command.TxnState, d command.Decision) {
			w.judge.saw(g.id, t, a, s, d)
		}
		w.groups = append(w.groups, g)
		key := string(keyIn(rg, g.id))
		if cfg.weights.ranges > 0 {
			key = "{" + key + "}" + keyInRange
		}
		w.keys = append(w.keys, key)
	}
	for i := range 2 {
		n := &node{id: ring.NodeID(1 + i)}
		w.nodes = append(w.nodes, n)
		w.incarnate(n)
	}
	w.clients = newClients(w)
	if cfg.shadow {
		if w.shadow, err = newShadow(w.groups); err != nil {
			panic(err)
		}
	}
	return w
}

func (w *world) logf(format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, format+"\n", args...)
	}
}

func (w *world) chance(percent int) bool { return w.rng.IntN(100) < percent }

// incarnate starts a new incarnation of a node.
func (w *world) incarnate(n *node) {
	w.lastInc++
	n.ledger = txn.NewWatermarkTracker(n.id, w.lastInc)
}

func (w *world) group(id ring.PartitionID) *modelGroup {
	return w.groups[slices.IndexFunc(w.groups, func(g *modelGroup) bool { return g.id == id })]
}

func (w *world) keyGroup(key string) *modelGroup { return w.group(w.ring.Partition([]byte(key))) }

// spawn starts a state machine.
func (w *world) spawn(p *proc) {
	if w.chance(w.weights.cut) {
		p.cut = w.groups[w.rng.IntN(len(w.groups))].id
	}
	w.procs = append(w.procs, p)
	w.logf("%s starts", p.name)
	w.step(p, txn.Start{})
}

func (w *world) step(p *proc, ev txn.Event) {
	if p.over {
		return
	}
	e := p.core.Step(w.now, ev)
	p.wake = e.Wake
	for _, s := range e.Commands {
		if p.mark != nil {
			s.Txn.Watermark = p.mark()
		}
		if p.change != nil {
			if other := p.change(&s); other != nil {
				w.commands = append(w.commands, sentCommand{from: p, send: *other})
			}
		}
		w.commands = append(w.commands, sentCommand{from: p, send: s})
	}
	if e.Alarm != "" {
		w.judge.convict(fmt.Sprintf("%s: alarm %s", p.name, e.Alarm))
	}
	p.effects(e)
	if e.Finished {
		p.over = true
		p.end()
	}
}

// turn executes one event. It returns false if there is none left.
func (w *world) turn() bool {
	w.now = w.now.Add(time.Duration(w.rng.IntN(300)) * time.Microsecond)
	busy := len(w.commands)+len(w.replies) > 0
	switch r := w.rng.IntN(100); {
	case r < 48 && len(w.commands) > 0:
		w.deliver(w.rng.IntN(len(w.commands)))
	case r < 85 && len(w.replies) > 0:
		w.answer(w.rng.IntN(len(w.replies)))
	case w.reliable && busy: // timers fire only if there is no message left
	case w.reliable, r < 4, r < 40 && !busy:
		return w.pass() || busy
	case r >= 85 || !busy:
		w.mishap()
	}
	return true
}

// deliver applies a command. A copy may arrive later.
func (w *world) deliver(i int) {
	c := &w.commands[i]
	if !w.reliable && c.from.cut == c.send.To {
		return
	}
	if !w.reliable && !c.applied && w.chance(5) {
		w.fail(i)
		return
	}
	w.apply(c.from, &c.send)
	if w.reliable || !w.chance(w.weights.copies) {
		w.commands = slices.Delete(w.commands, i, i+1)
		return
	}
	c.applied = true // and may arrive again
}

// apply applies a command in its group, and usually sends the reply.
func (w *world) apply(from *proc, send *txn.Command) {
	g := w.group(send.To)
	r := g.apply(send.Kind, &send.Txn)
	if p := send.Txn.Prepare; p != nil && send.Kind == command.KindPrepare && !p.Ordered && send.Txn.Attempt > 1 {
		w.judge.seen["mixed attempt"]++
	}
	if p := send.Txn.Prepare; p != nil && p.Others != 0 {
		w.judge.seen["last agent: "+map[bool]string{true: "committed", false: "refused"}[r.Kind == command.ReplyCommitted]]++
	}
	if w.trace != nil {
		w.logf("%s: %v %s at %d: %s", from.name, send.Txn.ID, commandString(send), g.id, replyString(r))
	}
	if r.Alarm != "" {
		w.judge.convict(fmt.Sprintf("alarm %s at group %d, of %s's %s", r.Alarm, g.id, from.name, commandString(send)))
	}
	if w.shadow != nil {
		if err := w.shadow.apply(g.id, &command.Command{Kind: send.Kind, Txn: &send.Txn}, r); err != nil {
			w.judge.convict(fmt.Sprintf("real participant: %v", err))
		}
	}
	if w.reliable || !w.chance(10) {
		w.replies = append(w.replies, answer{from, txn.Reply{From: g.id, Command: send.ID, Reply: r}})
	}
}

// fail reports that a command got no reply. It is lost or delayed.
func (w *world) fail(i int) {
	c := w.commands[i]
	ev := txn.Failed{From: c.send.To, Command: c.send.ID, NotProposed: w.chance(50)}
	if w.timesOut(&c) {
		return
	}
	w.logf("%s: %s to %d fails, not sent=%t", c.from.name, commandString(&c.send), c.send.To, ev.NotProposed)
	if ev.NotProposed {
		w.commands = slices.Delete(w.commands, i, i+1)
	}
	if !c.from.asleep {
		w.step(c.from, ev)
	}
}

func (w *world) answer(i int) {
	a := w.replies[i]
	if w.reliable || !w.chance(10) {
		w.replies = slices.Delete(w.replies, i, i+1)
	}
	if a.to.asleep {
		return
	}
	if a.to.bend != nil {
		bent := *a.reply.Reply
		a.reply.Reply = &bent
		a.to.bend(&a.reply)
	}
	w.step(a.to, &a.reply)
	if _, ok := a.to.core.(*txn.Coordinator); ok && w.faults.has(firstPreCommit) && a.reply.Reply.Kind == command.ReplyAccepted {
		for _, g := range w.groups {
			w.step(a.to, &txn.Reply{From: g.id, Command: a.reply.Command, Reply: a.reply.Reply})
		}
	}
}

// pass advances the clock to the next tick of a state machine. It returns false if there is none.
func (w *world) pass() bool {
	var next *proc
	w.procs = slices.DeleteFunc(w.procs, func(p *proc) bool { return p.over })
	for _, p := range w.procs {
		if !p.asleep && !p.wake.IsZero() && (next == nil || p.wake.Before(next.wake)) {
			next = p
		}
	}
	if next == nil {
		return false
	}
	if next.wake.After(w.now) {
		w.now = next.wake
	}
	w.step(next, txn.Tick{})
	return true
}

func replyString(r *command.TxnReply) string {
	name := map[command.ReplyKind]string{
		command.ReplyYes: "yes", command.ReplyNo: "no", command.ReplyCommitted: "committed", command.ReplyForgotten: "gone",
		command.ReplyAck: "ack", command.ReplyAccepted: "accepted", command.ReplyPromise: "promise",
		command.ReplyNack: "nack", command.ReplySuperseded: "superseded", command.ReplyInDoubt: "open",
		command.ReplyAlarm: "alarm", command.ReplyAbsent: "absent",
	}[r.Kind]
	if r.Kind == command.ReplyCommitted || r.Kind == command.ReplyPromise {
		name += " " + decisionString(r.Decision|r.Accepted)
	}
	return fmt.Sprintf("%s(%d) sealed=%t reason=%d %s", name, r.Attempt, r.Sealed, r.Reason, r.Alarm)
}
