package lockqueue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
)

// world has several groups with lock queues, and transactions over them. pending has all events that can happen next. run
// processes them in random order until none is left.
type world struct {
	rng           *rand.Rand
	rule          func(*Request, blocker) bool // nil: cannotDeadlock
	groups        []*group
	txns          []*txn
	plains        int                     // plain requests to come
	changes       int                     // changes of leader to come
	followCommits bool                    // requests are proposed behind a proposed commit
	ranges        bool                    // some locks are on ranges
	stepAside     bool                    // requests do so
	lastAgents    bool                    // some attempts have one
	deny          func(*group) []Decision // refuses the last agents that stuck holders block
	pending       []func()
	err           error
}

// group is a leader with its lock queue, the log and the state machine.
type group struct {
	w         *world
	queue     *Queue
	lockTable *lockTable
	log       []entry
}

type entry struct {
	r      *Request // a prepare
	deny   bool
	abort  command.Attempt // aborts txn up to this attempt
	commit bool
	txn    *txn
	leader *Queue // of the leader that proposed it
}

// txn is a transaction with its coordinator.
type txn struct {
	id      command.TxnID
	age     command.Millis
	parts   [][]Lock // by group; empty: not a participant
	attempt command.Attempt
	ordered map[command.Attempt][]bool // by group
	last    map[command.Attempt]int    // the group of the last agent, or -1
	yes     []bool
	done    bool
}

func newWorld(rng *rand.Rand, rule func(*Request, blocker) bool, ranges bool) *world {
	w := &world{rng: rng, rule: rule, ranges: ranges, changes: rng.IntN(3), followCommits: rng.IntN(2) == 0, stepAside: rng.IntN(2) == 0}
	w.lastAgents = rule == nil && rng.IntN(2) == 0
	w.deny = func(g *group) []Decision {
		return g.queue.DenyLastAgents(g.lockTable, func(*command.InDoubtTxn) bool { return true }, nil)
	}
	for range 2 + rng.IntN(2) {
		g := &group{w: w, lockTable: newLockTable()}
		g.queue = w.newQueue()
		w.groups = append(w.groups, g)
	}
	for i := range 2 + rng.IntN(4) {
		w.addTxn(i)
	}
	for range rng.IntN(5) {
		w.addPlain()
	}
	for range w.changes {
		g := w.groups[rng.IntN(len(w.groups))]
		w.later(g.changeLeader)
	}
	return w
}

func (w *world) newQueue() *Queue {
	l := New(Limits{})
	if w.rule != nil {
		l.mayWait = w.rule
	}
	return l
}

func (w *world) addTxn(i int) {
	t := &txn{
		id: command.TxnID{Node: 1, Incarnation: 1, Seq: uint64(i + 1)}, age: command.Millis(w.rng.IntN(4)),
		parts: make([][]Lock, len(w.groups)), yes: make([]bool, len(w.groups)), ordered: make(map[command.Attempt][]bool),
		last: make(map[command.Attempt]int),
	}
	for p := range t.parts {
		t.parts[p] = w.someLocks(0)
	}
	p := w.rng.IntN(len(t.parts))
	t.parts[p] = w.someLocks(1)
	w.txns = append(w.txns, t)
	w.later(func() { w.begin(t) })
}

// someLocks returns least to 2 locks on the two keys of a group, or on ranges around them.
func (w *world) someLocks(least int) []Lock {
	var locks []Lock
	keys := w.rng.Perm(2)[:max(least, w.rng.IntN(3))]
	for _, k := range keys {
		locks = append(locks, Lock{Key: []byte{'x' + byte(k)}, Exclusive: w.rng.IntN(3) > 0})
		if l := &locks[len(locks)-1]; w.ranges && w.rng.IntN(2) == 0 {
			l.Space, l.Key, l.End = command.RangeSpace, []byte{l.Key[0] - byte(w.rng.IntN(2))}, []byte{l.Key[0] + byte(w.rng.IntN(3))}
		}
	}
	return Merge(locks)
}

func (w *world) addPlain() {
	g := w.groups[w.rng.IntN(len(w.groups))]
	r := &Request{Kind: Plain, Locks: w.someLocks(1)}
	if w.rng.IntN(4) == 0 {
		r.Kind = Read
		for i := range r.Locks {
			r.Locks[i].Exclusive = false
		}
	}
	w.plains++
	w.later(func() { g.plain(r) })
}

func (w *world) later(fn func()) { w.pending = append(w.pending, fn) }

// run returns an error if there is a deadlock or a rule was broken.
func (w *world) run() error {
	for len(w.pending) > 0 && w.err == nil {
		i := w.rng.IntN(len(w.pending))
		fn := w.pending[i]
		w.pending = slices.Delete(w.pending, i, i+1)
		fn()
		for _, g := range w.groups {
			if len(w.pending) == 0 { // nothing moves, so all holders get stuck
				g.refuse(w.deny(g))
			}
		}
	}
	if w.err != nil {
		return w.err
	}
	for _, t := range w.txns {
		if !t.done {
			return fmt.Errorf("transaction %v never ends (attempt %d, yes %v)", t.id, t.attempt, t.yes)
		}
	}
	for i, g := range w.groups {
		if len(g.lockTable.txns) > 0 || !g.queue.Idle() || len(g.queue.queues)+len(g.queue.ranged.waiters)+len(g.queue.ranged.granted) > 0 {
			return fmt.Errorf("group %d is not idle", i)
		}
	}
	if w.plains > 0 {
		return fmt.Errorf("%d plain requests never end", w.plains)
	}
	return nil
}

// begin starts the next attempt. The first is parallel or mixed, the second mixed, and later ones are ordered.
func (w *world) begin(t *txn) {
	t.attempt++
	clear(t.yes)
	if t.attempt > 1+3*command.Attempt(2+w.changes) {
		w.err = fmt.Errorf("transaction %v was refused %d times", t.id, t.attempt)
		return
	}
	mixed := t.attempt == 2 || w.rng.IntN(3) == 0
	for range t.parts {
		t.ordered[t.attempt] = append(t.ordered[t.attempt], t.attempt > 2 || mixed && w.rng.IntN(2) == 0)
	}
	t.last[t.attempt] = -1
	if p := w.rng.IntN(len(t.parts)); w.lastAgents && t.attempt <= 3 && len(t.parts[p]) > 0 {
		t.last[t.attempt] = p
	}
	w.sendNext(t)
	w.askLastAgent(t)
}

// askLastAgent does so if all others have voted. A leader of an older build refuses it after some time, whatever it waits for.
func (w *world) askLastAgent(t *txn) {
	a, last := t.attempt, t.last[t.attempt]
	for p := range t.parts {
		if last < 0 || t.awaits(p) {
			return
		}
	}
	w.send(t, last)
	if g := w.groups[last]; w.rng.IntN(4) == 0 {
		w.later(func() { g.refuse(g.queue.Withdraw(t.id, a, nil)) })
	}
}

func (g *group) refuse(ds []Decision) {
	if len(ds) > 0 {
		g.decide(ds)
		g.recheck()
	}
}

// sendNext prepares the first ordered group without a vote, or else all others but the last agent.
func (w *world) sendNext(t *txn) {
	for p := range t.parts {
		if t.awaits(p) && t.ordered[t.attempt][p] {
			w.send(t, p)
			return
		}
	}
	for p := range t.parts {
		if t.awaits(p) {
			w.send(t, p)
		}
	}
}

func (t *txn) awaits(p int) bool { return len(t.parts[p]) > 0 && !t.yes[p] && p != t.last[t.attempt] }

func (w *world) send(t *txn, p int) {
	a := t.attempt
	w.later(func() { w.groups[p].prepare(t, a) })
	if w.rng.IntN(4) == 0 {
		w.later(func() { w.groups[p].prepare(t, a) }) // sent again
	}
}

// receiveVote passes a vote to the coordinator.
func (w *world) receiveVote(t *txn, g *group, a command.Attempt, yes bool) {
	if t.attempt != a || t.done {
		return
	}
	if !yes {
		for p, locks := range t.parts {
			if len(locks) > 0 {
				w.later(func() { w.groups[p].propose(entry{txn: t, abort: a}) })
			}
		}
		w.begin(t)
		return
	}
	at := slices.Index(w.groups, g)
	if t.yes[at] {
		return
	}
	t.yes[at] = true
	if t.ordered[a][at] {
		w.sendNext(t)
	}
	for p := range t.parts {
		if t.awaits(p) {
			return
		}
	}
	last := t.last[a]
	if last >= 0 && !t.yes[last] {
		w.askLastAgent(t)
		return
	}
	t.done = true
	for p, locks := range t.parts {
		if len(locks) > 0 && p != last {
			w.later(func() { w.groups[p].propose(entry{txn: t, commit: true}) })
		}
	}
}

func (g *group) prepare(t *txn, a command.Attempt) {
	if o := g.queue.PrepareOf(t.id); o != nil && o.Attempt == a {
		return // answered with that one
	}
	g.decide(g.queue.Withdraw(t.id, a-1, nil))
	p := slices.Index(g.w.groups, g)
	r := &Request{Kind: Prepare, Locks: t.parts[p], Txn: t.id, Attempt: a, Age: t.age, Ordered: t.ordered[a][p], Owner: t}
	if p == t.last[a] {
		r.Kind, r.LastAgent = Plain, true
	}
	switch v := g.queue.Submit(r, g.lockTable); v {
	case Wait:
		if r.HeldAttempt >= a {
			g.w.err = fmt.Errorf("transaction %v would be aborted although it may have committed", t.id)
		}
		if r.HeldAttempt != 0 {
			g.propose(entry{txn: t, abort: r.HeldAttempt})
		}
	default:
		g.decide([]Decision{{r, v}})
	}
	g.recheck()
}

func (g *group) plain(r *Request) {
	if v := g.queue.Submit(r, g.lockTable); v != Wait {
		g.decide([]Decision{{r, v}})
	}
	g.recheck()
}

// recheck may first take any holder for stuck.
func (g *group) recheck() {
	if g.w.stepAside {
		g.queue.EachWaiting(func(r *Request) {
			g.queue.StepAside(r, g.lockTable, func(*command.InDoubtTxn) bool { return g.w.rng.IntN(3) == 0 })
		})
	}
	g.decide(g.queue.Recheck(g.lockTable, nil))
}

func (g *group) decide(ds []Decision) {
	for _, d := range ds {
		if d.Verdict == Grant {
			g.checkOrder(d.Request)
		}
		t, isTxn := d.Request.Owner.(*txn)
		switch {
		case isTxn:
			g.propose(entry{r: d.Request, txn: t, deny: d.Verdict == Deny})
		case d.Verdict == Grant:
			g.w.plains--
		default:
			g.w.err = fmt.Errorf("a plain request was refused")
		}
	}
}

// checkOrder checks that no conflicting request that came earlier still waits in its place.
func (g *group) checkOrder(r *Request) {
	for o := g.queue.first; o != nil && r.Kind != Read; o = o.next {
		if o.Kind == Read || o.aside() || r.order != 0 && o.order > r.order {
			continue
		}
		for i := range r.Locks {
			for _, l := range o.Locks {
				if conflict(l, r.Locks[i]) {
					g.w.err = fmt.Errorf("a request overtook one that came before it")
				}
			}
		}
	}
}

func (g *group) propose(e entry) {
	e.leader = g.queue
	g.log = append(g.log, e)
	g.w.later(g.apply)
	if e.commit && g.w.followCommits {
		g.queue.CommitProposed(e.txn.id)
		g.recheck()
	}
}

// apply applies the next entry of the log.
func (g *group) apply() {
	e := g.log[0]
	g.log = g.log[1:]
	t := e.txn
	open := slices.IndexFunc(g.lockTable.txns, func(o *command.InDoubtTxn) bool { return o.ID == t.id })
	switch {
	case e.commit:
		if open < 0 || g.lockTable.txns[open].Attempt != t.attempt {
			g.w.err = fmt.Errorf("transaction %v committed although its vote is gone", t.id)
		}
		g.lockTable.free(t.id)
		g.queue.CommitDone(t.id)
	case e.abort != 0:
		if open >= 0 && g.lockTable.txns[open].Attempt <= e.abort {
			g.lockTable.free(t.id)
		}
	case open >= 0 && g.lockTable.txns[open].Attempt >= e.r.Attempt:
	default:
		g.vote(e, e.r)
	}
	if e.r != nil && e.leader == g.queue {
		g.queue.Release(e.r)
	}
	g.recheck()
}

func (g *group) vote(e entry, r *Request) {
	t := e.txn
	g.lockTable.free(t.id)
	yes := !e.deny && r.Attempt == t.attempt && !t.done // a dead attempt finds the record of its abort
	for _, l := range r.Locks {
		if yes && len(g.lockTable.blocking(l)) > 0 {
			yes = false
			if g.w.changes == 0 {
				g.w.err = fmt.Errorf("transaction %v was granted, and meets a lock", t.id)
			}
		}
	}
	if yes && !r.LastAgent {
		g.lockTable.hold(g.w.narrowed(r))
		if e.leader != g.queue {
			g.queue.UnexpectedHolder()
		}
	}
	g.w.later(func() { g.w.receiveVote(t, g, r.Attempt, yes) })
}

// narrowed returns r with what its vote holds: any beginning of each range (T3).
func (w *world) narrowed(r *Request) *Request {
	held := *r
	held.Locks = slices.Clone(r.Locks)
	for i, l := range held.Locks {
		if l.Space == command.RangeSpace {
			held.Locks[i].End = []byte{l.End[0] - byte(w.rng.IntN(int(l.End[0]-l.Key[0])+1))}
		}
	}
	return &held
}

// changeLeader replaces the queue by an empty one. The log stays, and waiting requests are sent again.
func (g *group) changeLeader() {
	for _, r := range g.queue.Clear(nil) {
		if t, ok := r.Owner.(*txn); ok {
			g.w.later(func() { g.prepare(t, r.Attempt) })
			continue
		}
		g.w.later(func() { g.plain(&Request{Kind: r.Kind, Locks: r.Locks}) })
	}
	g.queue = g.w.newQueue()
}

// TestNoDeadlock checks that all transactions end in any order of events, with changes of leader and duplicates.
func TestNoDeadlock(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		for _, ranges := range []bool{false, true} {
			if err := newWorld(rand.New(rand.NewPCG(seed, 1)), nil, ranges).run(); err != nil {
				t.Fatalf("ranges %t: %v", ranges, err)
			}
		}
	})
}

// TestBrokenRulesAreDetected checks that TestNoDeadlock can fail. Each rule is a shortcut that txn/PROTOCOL.md warns of.
func TestBrokenRulesAreDetected(t *testing.T) {
	rules := map[string]func(*Request, blocker) bool{
		"everybody queues":           func(*Request, blocker) bool { return true },
		"parallel waits for ordered": func(r *Request, b blocker) bool { b.ordered = false; return cannotDeadlock(r, b) },
		"any rank waits for any":     func(_ *Request, b blocker) bool { return b.waiter == nil && !b.ordered },
		"only holders are compared": func(r *Request, b blocker) bool {
			return b.waiter != nil && b.waiter.Kind == Prepare || cannotDeadlock(r, b)
		},
		"a plain request hides whom it waits for": func(r *Request, b blocker) bool {
			return b.waiter != nil && b.waiter.Kind == Plain || cannotDeadlock(r, b)
		},
		"always wait for ranges": func(r *Request, b blocker) bool { return len(r.ranges()) > 0 || cannotDeadlock(r, b) },
	}
	const seeds = 100_000
	for name, rule := range rules {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(seeds) {
				if err := newWorld(rand.New(rand.NewPCG(seed, 2)), rule, strings.HasSuffix(name, "ranges")).run(); err != nil {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Fatalf("not detected within %d seeds", seeds)
		})
	}
}

// A last agent may be blocked only through a request ahead of it, which has stepped aside once already or never does.
func TestLastAgentsBehindOthersMustBeDenied(t *testing.T) {
	for seed := range uint64(100_000) {
		w := newWorld(rand.New(rand.NewPCG(seed, 3)), nil, false)
		w.deny = func(g *group) (ds []Decision) {
			g.queue.EachWaiting(func(r *Request) {
				g.queue.eachHolder(r, g.lockTable, func(*command.InDoubtTxn) bool {
					if r.LastAgent {
						ds = g.queue.Withdraw(r.Txn, r.Attempt, ds)
					}
					return false
				})
			})
			return ds
		}
		if w.run() == nil {
			continue
		}
		if err := newWorld(rand.New(rand.NewPCG(seed, 3)), nil, false).run(); err != nil {
			t.Fatalf("seed %d with the right rule: %v", seed, err)
		}
		return
	}
	t.Fatal("no deadlock although only last agents that meet a holder are denied")
}
