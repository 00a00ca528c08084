package txn_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/test/serial"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// clients append to lists in transactions, read them, and query the status of transactions.
type clients struct {
	w       *world
	value   serial.Value // the last one appended
	left    int          // operations that may still start
	running []*operation
	readers []*reader
	ids     []command.TxnID // of all transactions
	homes   map[command.TxnID]ring.PartitionID
	tokens  uint64
}

func newClients(w *world) *clients {
	return &clients{w: w, left: 1 + w.rng.IntN(w.weights.operations), homes: map[command.TxnID]ring.PartitionID{}}
}

// operation is a client's request with all its restarts and retries.
type operation struct {
	entry   *serial.Txn
	request *txn.Request
	reads   []string // keys, in the order of the conditions and of else
	appends []string // keys, in the order of then
	base    map[string]command.Version
	value   serial.Value
	age     command.Millis
	node    *node // the coordinating node; nil when the operation has ended
	retries int
}

func (c *clients) act() {
	w := c.w
	if len(c.readers) > 0 && w.chance(60) {
		c.readers[w.rng.IntN(len(c.readers))].step(w)
		return
	}
	if c.left == 0 {
		return
	}
	c.left--
	switch w.pick(w.weights.transact, w.weights.put, w.weights.read) {
	case 0:
		c.transact()
	case 1:
		c.put()
	default:
		c.read()
	}
}

// some returns up to n different keys.
func (c *clients) some(n int) []string {
	keys := slices.Clone(c.w.keys)
	c.w.rng.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return keys[:1+c.w.rng.IntN(min(n, len(keys)))]
}

// transact reads some keys and appends to some of them. This makes write skew, lost updates and partial commits visible.
func (c *clients) transact() {
	w := c.w
	keys := c.some(3)
	if w.chance(w.weights.wide) {
		keys = slices.Clone(w.keys)
	}
	o := &operation{reads: keys, base: map[string]command.Version{}, age: command.Millis(w.now.UnixMilli())}
	o.appends = o.reads[:1+w.rng.IntN(len(o.reads))]
	o.request = &txn.Request{HasElse: w.chance(50), Protocol: w.protocols[w.rng.IntN(len(w.protocols))]}
	c.value++
	o.value = c.value
	for _, key := range o.reads {
		it := w.keyGroup(key).items[key]
		if w.chance(20) {
			it = modelItem{}
		}
		o.base[key] = it.version
		cond := command.TxnCondition{Test: command.TestVersion, Key: []byte(key), Want: it.version}
		o.request.If = append(o.request.If, cond)
		if o.request.HasElse {
			o.request.Else = append(o.request.Else, command.TxnOp{Kind: command.OpGet, Key: []byte(key)})
		}
		if slices.Contains(o.appends, key) {
			value := strings.TrimSpace(it.value + " " + strconv.FormatInt(int64(o.value), 10))
			o.request.Then = append(o.request.Then, command.TxnOp{Kind: command.OpPut, Key: []byte(key), Value: []byte(value)})
		}
	}
	if w.weights.ranges > 0 {
		c.useRanges(o.request)
	}
	if w.chance(35) {
		c.tokens++
		o.request.IdempotencyKey = idempotencyKeyIn(w.ring, w.groups[w.rng.IntN(len(w.groups))].id)
		for i := range 8 {
			o.request.IdempotencyKey.Hash[15-i] = byte(c.tokens >> (8 * i))
		}
		o.request.IdempotencyKey.BodyHash[0] = byte(c.tokens)
		o.request.IdempotencyKey = relocate(w, o.request.IdempotencyKey)
	}
	o.entry = w.judge.begin(o.unknown())
	c.running = append(c.running, o)
	c.run(o, w.nodes[w.rng.IntN(len(w.nodes))], 0)
}

// relocate changes an idempotency key until one of the world's groups owns it.
func relocate(w *world, t *command.IdempotencyKey) *command.IdempotencyKey {
	for {
		p := w.ring.Partition(t.Hash[:])
		if slices.ContainsFunc(w.groups, func(g *modelGroup) bool { return g.id == p }) {
			return t
		}
		t.Hash[0]++
		if t.Hash[0] == 0 {
			t.Hash[1]++
		}
	}
}

// unknown returns the operations that are known without an answer.
func (o *operation) unknown() []serial.Op {
	var ops []serial.Op
	for _, key := range o.appends {
		ops = append(ops, serial.Append(serial.Key(key), o.value))
	}
	return ops
}

// run starts a coordinator for o on n.
func (c *clients) run(o *operation, n *node, run int) {
	w := c.w
	plan, err := txn.NewPlan(w.ring, o.request)
	if err != nil {
		panic(err)
	}
	if w.faults.has(twoPhaseAnswersOnVotes) && plan.Protocol == command.TwoPhase {
		plan.Protocol = command.Auto // its prepares still have 2pc
	}
	t := n.ledger.Begin()
	c.ids = append(c.ids, t)
	c.homes[t] = plan.Primary()
	w.judge.transaction(t, plan.Participants(), o.request.IdempotencyKey)
	n.nonce++
	var contended []ring.PartitionID
	last := ring.PartitionID(0)
	if w.weights.contended > 0 && w.chance(w.weights.contended) {
		if contended = plan.Participants(); len(contended) > 1 && w.chance(80) {
			i := w.rng.IntN(len(contended))
			contended = contended[i : i+1]
			last = contended[0]
		}
	}
	core := txn.NewCoordinator(txn.Config{
		ID:       t,
		PublicID: t.String(),
		Plan:     plan,
		Deadline: w.now.Add(time.Duration(1+w.rng.IntN(200)) * time.Millisecond),
		Grace:    100 * time.Millisecond,
		StartTS:  o.age,
		Restarts: run,

		Contended: contended,
		LastAgent: len(w.groups) <= 3 || t.Seq%2 == 0, // the others have mixed attempts

		Nonce: n.nonce,
		Seed:  w.rng.Uint64(),
	})
	o.node = n
	ledger := n.ledger
	p := &proc{name: "C" + t.String(), core: core, node: n, mark: ledger.Watermark}
	if w.faults.has(markAboveRunning) {
		p.mark = func() uint64 { return ledger.Watermark() + ledger.Unfinished() }
	}
	p.bend = func(r *txn.Reply) { w.bendCoordinator(core, r) }
	p.change = func(s *txn.Command) *txn.Command { return w.bendCommand(plan, last, s) }
	p.effects = func(e *txn.Effects) {
		if e.Finished || e.Response != nil && w.faults.has(finishedWhenDecided) {
			ledger.Finish(t)
		}
		c.effects(o, t, n, run, e)
	}
	if w.chance(5) {
		defer w.step(p, txn.Cancel{})
	}
	w.logf("%s: %s of %v appends %d to %q reads %q base %v", p.name, protocolName(plan.Protocol), plan.Participants(), o.value, o.appends, o.reads, o.base)
	w.spawn(p)
}

func protocolName(p command.Protocol) string { return [...]string{"", "1pc", "auto", "2pc", "3pc"}[p] }

func (c *clients) effects(o *operation, t command.TxnID, n *node, run int, e *txn.Effects) {
	for _, s := range e.InDoubt {
		c.suspect(s.ID)
	}
	switch {
	case e.Restart:
		c.w.judge.seen["restart"]++
		c.w.judge.told("C"+t.String(), t, command.DecideAbort)
		c.run(o, n, run+1)
	case e.Response == nil:
	case e.Response.Err != nil:
		c.failed(o, t, e.Response.Err)
	default:
		out := e.Response.Outcome
		c.w.logf("C%v answers %s", t, outcomeString(out))
		c.w.judge.seen["answer: "+decisionString(out.Decision)]++
		if out.Attempts >= 3 {
			c.w.judge.seen["attempt 3"]++
		}
		if out.Replayed {
			c.w.judge.seen["answer: replayed"]++
		} else {
			c.w.judge.told("C"+t.String(), t, out.Decision)
		}
		c.w.judge.replayed(o, out)
		if o.node != nil {
			c.answered(o, out)
		}
	}
}

func (c *clients) suspect(t command.TxnID) {
	c.w.judge.seen["suspect"]++
	for _, g := range c.w.groups {
		for _, open := range g.open(func(id command.TxnID) bool { return id == t }) {
			c.w.recover(*open, nil)
			return
		}
	}
}

func (c *clients) failed(o *operation, t command.TxnID, err error) {
	c.w.logf("C%v answers %v", t, err)
	unknown := errors.Is(err, txn.ErrUnknownOutcome)
	for what, is := range map[string]error{
		"unknown": txn.ErrUnknownOutcome, "conflict": txn.ErrConflict, "timeout": txn.ErrTimeout,
		"unavailable": txn.ErrUnavailable, "in flight": txn.ErrInFlight,
	} {
		if errors.Is(err, is) {
			c.w.judge.seen["answer: "+what]++
		}
	}
	if !unknown {
		c.w.judge.told("C"+t.String(), t, command.DecideAbort)
	}
	if errors.Is(err, txn.ErrIdempotencyKeyReused) {
		c.w.judge.convict("a token met another body")
	}
	if o.node == nil {
		return
	}
	if (unknown || o.retries > 0) && c.retry(o) {
		return
	}
	if !unknown && o.retries == 0 {
		c.w.judge.end(o.entry, serial.Aborted, o.unknown())
	}
	o.node = nil
}

// retry sends the same request with the same idempotency key to any node.
func (c *clients) retry(o *operation) bool {
	if o.request.IdempotencyKey == nil || o.retries == 3 || !c.w.chance(70) {
		return false
	}
	o.retries++
	c.w.judge.seen["retry"]++
	c.run(o, c.w.nodes[c.w.rng.IntN(len(c.w.nodes))], 0)
	return true
}

// answered adds the answer to the history.
func (c *clients) answered(o *operation, out *txn.Outcome) {
	o.node = nil
	var ops []serial.Op
	switch out.Decision {
	case command.DecideThen:
		for _, key := range o.reads {
			ops = append(ops, c.readAt(key, o.base[key]))
		}
		ops = append(ops, o.unknown()...)
	case command.DecideElse:
		for _, r := range out.Results {
			if r.Kind == command.OpList {
				ops = append(ops, c.listed(&r, out.Replayed))
				continue
			}
			ops = append(ops, serial.Read(serial.Key(r.Key), listOf(string(r.Value))...))
		}
	case command.DecideNothing: // R6: all conditions are of one moment, true or false
		failed := map[string]command.Version{}
		for _, f := range out.Failed {
			if f.Range { // the key exists, in a version that the count does not tell
				failed[string(f.Key)+keyInRange] = 0
				continue
			}
			failed[string(f.Key)] = f.Version
		}
		for _, key := range o.reads {
			v, isFalse := failed[key]
			if !isFalse {
				v = o.base[key]
			} else if v == 0 && o.base[key] == 0 {
				continue
			}
			ops = append(ops, c.readAt(key, v))
		}
	}
	c.w.judge.end(o.entry, serial.Committed, ops)
}

// readAt returns a read of the list that the key had at a version.
func (c *clients) readAt(key string, v command.Version) serial.Op {
	value, known := c.w.keyGroup(key).past[key][v]
	if v != 0 && !known { // a vote has returned a version that was never written
		c.w.judge.convict(fmt.Sprintf("key %s never had version %d", key, v))
	}
	return serial.Read(serial.Key(key), listOf(value)...)
}

func listOf(value string) []serial.Value {
	var list []serial.Value
	for f := range strings.FieldsSeq(value) {
		n, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			panic(err)
		}
		list = append(list, serial.Value(n))
	}
	return list
}

// lost ends the requests to a node that crashed.
func (c *clients) lost(n *node) {
	for _, o := range slices.Clone(c.running) {
		if o.node == n && !c.retry(o) {
			o.node = nil
		}
	}
}

// wakeSleeper lets a process of a crashed node continue.
func (c *clients) wakeSleeper() {
	var asleep []*proc
	for _, p := range c.w.procs {
		if p.asleep && !p.over {
			asleep = append(asleep, p)
		}
	}
	if len(asleep) > 0 {
		p := asleep[c.w.rng.IntN(len(asleep))]
		p.asleep = false
		c.w.judge.seen["zombie"]++
		c.w.logf("%s wakes", p.name)
		c.w.step(p, txn.Tick{})
	}
}

// put appends by a PUT with If-Match.
func (c *clients) put() {
	w := c.w
	key := w.keys[w.rng.IntN(len(w.keys))]
	g := w.keyGroup(key)
	it := g.items[key]
	c.value++
	value := strings.TrimSpace(it.value + " " + strconv.FormatInt(int64(c.value), 10))
	entry := w.judge.begin(nil)
	held, version := g.put(key, value, it.version)
	w.logf("PUT %s %q: held=%t", key, value, held)
	if w.shadow != nil {
		if err := w.shadow.put(g.id, key, value, it.version, held, version); err != nil {
			w.judge.convict(fmt.Sprintf("real participant: %v", err))
		}
	}
	w.judge.seen["PUT"]++
	if held {
		w.judge.seen["PUT held"]++
		w.judge.end(entry, serial.Aborted, nil)
		return
	}
	w.judge.end(entry, serial.Committed, []serial.Op{
		serial.Read(serial.Key(key), listOf(it.value)...),
		serial.Append(serial.Key(key), c.value),
	})
}
