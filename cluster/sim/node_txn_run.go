package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// txnCall is a client that waits for the answer to a transaction.
type txnCall struct {
	w        *world
	answered bool
	answer   func(*txn.Outcome, error)
}

// errDisconnected is returned to clients whose connection broke.
var errDisconnected = errors.New("the connection broke")

func (c *txnCall) end(o *txn.Outcome, err error) {
	if !c.answered {
		c.answered = true
		c.answer(o, err)
	}
}

// disconnect handles the end of the process that the client is connected to.
func (c *txnCall) disconnect() {
	c.w.after(c.w.randomDuration(0, 50*time.Millisecond), func() { c.end(nil, errDisconnected) })
}

const defaultTimeout = 5 * time.Second

// answerSlack is how late an answer may be: the clocks of client and coordinator run at different speeds.
const answerSlack = 500 * time.Millisecond

// transact executes a transaction for a client. The client gets a sentinel error of package txn, or errDisconnected.
func (s *txnService) transact(r *txn.Request, answer func(*txn.Outcome, error)) {
	c := &txnCall{w: s.n.w, answer: answer}
	if s.dead() || s.ledger == nil {
		c.end(nil, &txn.Error{Err: txn.ErrUnavailable})
		return
	}
	s.clients = append(s.clients, c)
	timeout := r.Timeout
	if timeout == 0 {
		timeout = defaultTimeout
	}
	s.after(timeout+txn.DefaultGrace, func() { // two steps: a process that was paused until now must first see the time
		s.after(answerSlack, func() {
			if !c.answered {
				s.n.w.violate("node %s: a transaction was not answered within %v plus the grace period", s.n.name, timeout)
			}
		})
	})
	plan, err := txn.NewPlan(s.n.w.ring, r)
	if err != nil {
		s.n.w.violate("plan: %w", err)
		return
	}
	run := &txnRun{s: s, call: c, plan: plan, start: s.clock(), deadline: s.clock().Add(timeout)}
	if r.ReadOnly() {
		s.readOnly(run)
		return
	}
	s.coordinate(run, 0)
}

// txnRun is a client's request, which may be executed as several transactions.
type txnRun struct {
	s        *txnService
	call     *txnCall
	plan     *txn.Plan
	start    time.Time
	deadline time.Time
}

// coordination is a transaction with a coordinator in this process.
type coordination struct {
	id     command.TxnID
	core   *txn.Coordinator
	task   *task
	record *txnRecord
}

// coordinate executes the request as a transaction. run counts the earlier ones.
func (s *txnService) coordinate(r *txnRun, run int) {
	w := s.n.w
	if s.ledger.Full() {
		w.violate("node %s: too many unfinished transactions", s.n.name)
		return
	}
	c := &coordination{id: s.ledger.Begin()}
	c.record = w.txns.begin(c.id, r.plan, s.name(c.id, r.plan.Primary()))
	c.core = txn.NewCoordinator(txn.Config{
		ID: c.id, PublicID: c.record.name, Plan: r.plan, Deadline: r.deadline, Grace: w.cfg.Bugs.Grace,
		StartTS:  command.Millis(r.start.UnixMilli()),
		Restarts: run, Contended: w.contended(r.plan), LastAgent: true, Nonce: s.newNonce(), Seed: w.rng.Uint64(),
	})
	c.task = s.newTask(c.core, func(e *txn.Effects) { s.handleEffects(r, c, run, e) })
	if w.triggersCrash(w.coordinatorCrashRate) {
		c.task.crashAfter = 1 + w.rng.IntN(3*len(r.plan.Parts)+2)
	}
	s.coordinated[c.id] = c
	c.task.step(txn.Start{})
	if w.chance(w.clientDisconnectRate) {
		s.after(w.randomDuration(0, time.Second), func() {
			r.call.end(nil, errDisconnected)
			c.task.step(txn.Cancel{})
		})
	}
}

// contendedGroups returns which groups a node takes for contended: usually none, sometimes one or all.
func (w *world) contendedGroups(p *txn.Plan) []ring.PartitionID {
	all := p.Participants()
	switch n := w.rng.IntN(10); {
	case n < 2:
		return all
	case n < 5:
		i := w.rng.IntN(len(all))
		return all[i : i+1]
	}
	return nil
}

// handleEffects executes the effects of a coordinator's step, except its messages.
func (s *txnService) handleEffects(r *txnRun, c *coordination, run int, e *txn.Effects) {
	w := s.n.w
	switch {
	case e.Response != nil:
		a := w.changeAnswer(e.Response)
		w.txns.answered(c.record, a, c.core.Attempt())
		w.probe(s.n, Point{Actor: Coordinator, Step: StepAnswer})
		if !s.dead() {
			r.call.end(a.Outcome, a.Err)
		}
		w.probe(s.n, Point{Actor: Coordinator, Step: StepAnswer, After: true})
	case e.Restart:
		w.stats.Restarts++
		c.record.setResult(w, resultAborted)
		s.after(0, func() { s.coordinate(r, run+1) })
	}
	for i := range e.InDoubt {
		s.handleInDoubt(e.InDoubt[i])
	}
	if e.Finished || w.cfg.Bugs.EarlyWatermark && e.Response != nil {
		c.record.setFinishedBy("coordinator")
		delete(s.coordinated, c.id)
		s.ledger.Finish(c.id)
	}
}

// isRunning reports whether this process still coordinates a transaction.
func (s *txnService) isRunning(t command.TxnID) bool {
	c := s.coordinated[t]
	return c != nil && !c.task.over && c.core.Running(s.clock())
}

// readRounds is how often a read-only transaction reads again before it takes shared locks.
const readRounds = 3

// readOnly executes a read-only transaction without a log entry (section 7 of the commit protocol).
func (s *txnService) readOnly(r *txnRun) {
	s.readParts(r, false, func(first []command.ReadSet, err error) {
		if err != nil {
			r.call.end(nil, err)
			return
		}
		s.recheckReads(r, first, 1)
	})
}

func (s *txnService) recheckReads(r *txnRun, first []command.ReadSet, round uint32) {
	if len(r.plan.Parts) == 1 || s.n.w.cfg.Bugs.SkipRecheck {
		s.readOutcome(r, first, round)
		return
	}
	s.readParts(r, true, func(again []command.ReadSet, err error) {
		switch {
		case err != nil:
			r.call.end(nil, err)
		case unchanged(first, again):
			s.n.w.stats.LockFreeReads++
			s.readOutcome(r, again, round)
		case round == readRounds:
			s.coordinate(r, 0)
		default:
			s.recheckReads(r, again, round+1)
		}
	})
}

// readParts reads the keys of all groups concurrently.
func (s *txnService) readParts(r *txnRun, check bool, then func([]command.ReadSet, error)) {
	sets := make([]command.ReadSet, len(r.plan.Parts))
	left, failed := len(sets), false
	for i := range r.plan.Parts {
		part := &r.plan.Parts[i]
		keys, _ := part.Prepare.Keys()
		s.readKeys(part.Partition, keys, check, s.until(r.deadline), func(rep reply) {
			if failed {
				return
			}
			if failed = rep.outcome != answered; failed {
				then(nil, &txn.Error{Err: txn.ErrUnavailable})
				return
			}
			sets[i] = rep.keys
			if left--; left == 0 {
				then(sets, nil)
			}
		})
	}
}

func (s *txnService) readKeys(p ring.PartitionID, keys [][]byte, check bool, deadline time.Duration, then func(reply)) {
	s.after(s.n.w.randomDuration(0, 500*time.Microsecond), func() {
		s.n.w.send(s.n, &request{
			kind: readKeySet, group: p, keys: keys, deadline: deadline, attemptTimeout: txnAttemptTime,
			ignoreLocks: s.n.w.cfg.Bugs.IgnoreLocks || check && s.n.w.cfg.Bugs.IgnoreLocksOnRecheck,
			done:        func(rep reply) { s.run(func() { then(rep) }) },
		})
	})
}

// unchanged compares two reads. An absent key has the version of its partition's last deletion (rule R10).
func unchanged(a, b []command.ReadSet) bool {
	for i := range a {
		x, y := &a[i], &b[i]
		for k := range x.Items {
			if x.Items[k].Version != y.Items[k].Version || x.Items[k].Version == 0 && x.LastRemoval != y.LastRemoval {
				return false
			}
		}
	}
	return true
}

func (s *txnService) readOutcome(r *txnRun, sets []command.ReadSet, rounds uint32) {
	votes := make([]*command.Vote, len(sets))
	for i := range sets {
		v, err := storage.EvaluateReads(&r.plan.Parts[i].Prepare, &sets[i])
		if err != nil {
			s.n.w.violate("evaluate reads: %w", err)
			return
		}
		votes[i] = &v
	}
	head := txn.Outcome{
		ID: fmt.Sprintf("read-%d", s.newNonce()), Protocol: r.plan.Protocol, Participants: r.plan.Participants(), Attempts: rounds,
	}
	o := txn.AssembleOutcome(head, txn.Decide(votes), votes)
	o.SetKeys(r.plan.Request)
	r.call.end(o, nil)
}
