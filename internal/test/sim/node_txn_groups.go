package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn/service"
)

// txnGroups implements service.Groups by requests over the simulated network.
type txnGroups struct{ s *txnService }

var _ service.Groups = txnGroups{}

var (
	errNoEffect = errors.New("no answer; the request had no effect")
	errUnknown  = errors.New("no answer; the request may have had an effect")
)

const (
	minSendDelay = 100 * time.Microsecond // until a command leaves its node; a client that the same step answers usually runs first
	maxSendDelay = 500 * time.Microsecond
	skipAskRate  = 0.5 // how often a coordinator is not asked: no outcome may depend on its answer
)

// NotProposed implements service.Groups.
func (txnGroups) NotProposed(err error) bool { return !errors.Is(err, errUnknown) }

// NoMajority implements service.Groups. The simulator's routing only times out.
func (txnGroups) NoMajority(error) bool { return false }

// Overloaded implements service.Groups. Simulated nodes refuse no reads.
func (txnGroups) Overloaded(error) bool { return false }

// BeginTransact implements service.Groups.
func (g txnGroups) BeginTransact(p ring.PartitionID, cmd []byte, until time.Time, done func(command.Result, error)) {
	r := &request{kind: txnCommand, group: p, data: cmd, deadline: g.s.virtual(until), oneAttempt: true}
	g.sendCommand(r, func(rep reply) { g.s.run(func() { done(rep.result, r.err(rep)) }) })
}

// Transact implements service.Groups.
func (g txnGroups) Transact(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	r := &request{kind: txnCommand, group: p, data: cmd, deadline: g.s.deadlineOf(ctx)}
	rep, err := await(ctx, g.s.scheduler, func(done func(reply)) { g.sendCommand(r, done) })
	r.finished = true
	return rep.result, errors.Join(err, r.err(rep))
}

// sendCommand starts r after a short delay, so that a node may crash between the commands of one step.
func (g txnGroups) sendCommand(r *request, done func(reply)) {
	n, w := g.s.n, g.s.n.w
	r.attemptTimeout = txnAttemptTime
	bug := g.changeCommand(r)
	r.done = func(rep reply) {
		if rep.outcome == answered {
			n.probeCommand(Coordinator, r, StepReply, false)
		}
		w.suspender.delayReply(r, rep, done)
		if bug.Then != nil && rep.outcome == answered {
			g.sendUnasked(bug.Then)
		}
	}
	g.s.after(w.randomDuration(minSendDelay, maxSendDelay)+bug.Delay, func() {
		if bug.Reply != nil {
			r.finish(reply{outcome: answered, result: command.Result{Txn: bug.Reply}})
			return
		}
		n.probeCommand(Coordinator, r, StepSend, false)
		w.send(n, r)
		n.probeCommand(Coordinator, r, StepSend, true)
	})
}

// deadlineOf returns the deadline of ctx in virtual time, 0 if there is none.
func (s *scheduler) deadlineOf(ctx context.Context) time.Duration {
	if at, ok := ctx.Deadline(); ok {
		return s.virtual(at)
	}
	return 0
}

// call sends a read and waits for its reply.
func (s *scheduler) call(ctx context.Context, r *request) (reply, error) {
	r.deadline, r.attemptTimeout = s.deadlineOf(ctx), txnAttemptTime
	rep, err := await(ctx, s, func(done func(reply)) {
		r.done = done
		s.n.w.send(s.n, r)
	})
	r.finished = true
	return rep, errors.Join(err, r.err(rep))
}

// ReadKeys implements service.Groups. No simulated client has a condition on a lock in a read-only transaction.
func (g txnGroups) ReadKeys(ctx context.Context, p ring.PartitionID, keys, _ [][]byte) (command.ReadSet, error) {
	bugs := &g.s.n.w.cfg.Bugs
	c := callOf(ctx)
	first, recheck := c.reads[p]
	if recheck && bugs.SkipRecheck {
		return first, nil
	}
	r := &request{kind: readKeySet, group: p, keys: keys, ignoreLocks: bugs.IgnoreLocks || recheck && bugs.IgnoreLocksOnRecheck}
	rep, err := g.s.call(ctx, r)
	if c.reads == nil {
		c.reads = make(map[ring.PartitionID]command.ReadSet)
	}
	c.reads[p] = rep.keys
	return rep.keys, err
}

// ReadParts implements service.Groups. It leaves every part to ReadKeys.
func (txnGroups) ReadParts(_ context.Context, parts []command.PartKeys) ([]*command.ReadSet, error) {
	return make([]*command.ReadSet, len(parts)), nil
}

// ReserveKeys implements service.Groups. Only Redis ports reserve keys, and the simulator has none.
func (txnGroups) ReserveKeys(context.Context, ring.PartitionID, [][]byte) (command.ReadSet, func(), error) {
	return command.ReadSet{}, nil, errors.ErrUnsupported
}

// callOf returns the client's call that ctx belongs to, or a new one.
func callOf(ctx context.Context) *txnCall {
	if c, ok := ctx.Value(callKey{}).(*txnCall); ok {
		return c
	}
	return &txnCall{}
}

// inspect calls read with a linearizable view at the leader of p.
func inspect[T any](ctx context.Context, g txnGroups, p ring.PartitionID, read func(engine.View) (T, error)) (T, error) {
	rep, err := g.s.call(ctx, &request{kind: readRecord, group: p, read: func(v engine.View) (any, error) { return read(v) }})
	record, _ := rep.record.(T) // zero after an error
	return record, err
}

// TxnState implements service.Groups.
func (g txnGroups) TxnState(ctx context.Context, p ring.PartitionID, t command.TxnID) (command.TxnStatus, error) {
	st, err := inspect(ctx, g, p, func(v engine.View) (command.TxnStatus, error) { return readState(v, p, t) })
	g.s.n.w.changeStatus(&st)
	return st, err
}

// StoredAnswer implements service.Groups.
func (g txnGroups) StoredAnswer(ctx context.Context, p ring.PartitionID, key *command.IdempotencyKey) ([]byte, error) {
	return inspect(ctx, g, p, func(v engine.View) ([]byte, error) { return storage.StoredResponse(v, p, key) })
}

// KeyRecord implements service.Groups.
func (g txnGroups) KeyRecord(ctx context.Context, p ring.PartitionID, key *command.IdempotencyKey) (command.KeyRecord, error) {
	return inspect(ctx, g, p, func(v engine.View) (command.KeyRecord, error) { return storage.ReadKeyRecord(v, p, key) })
}

// AskTxn implements service.Groups.
func (g txnGroups) AskTxn(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
	from, w := g.s.n, g.s.n.w
	to := w.nodeByID(id)
	if to != nil && binary.BigEndian.Uint32(body) == 0 { // a question begins with the number of a node
		return g.askArbiter(ctx, to, body)
	}
	if to == nil || !w.faultsEnded && w.chance(skipAskRate) {
		return nil, errNoEffect
	}
	answer, err := await(ctx, g.s.scheduler, func(done func([]byte)) {
		w.carry(from, to, func() {
			if peer := to.txns; peer != nil {
				peer.run(func() {
					answer, err := peer.service.HandlePeer(context.Background(), from.id, body)
					if err != nil {
						w.violate("node %s: %w", to.name, err)
					}
					w.carry(to, from, func() { done(answer) })
				})
			}
		})
	})
	if err == nil && answer[0] == 1 && ctx.Value(callKey{}) == nil {
		w.stats.RecoveriesAvoided++
	}
	return answer, err
}

// Arbiter names the first node that believes that it leads the metadata group. Every fifth process names its own node, so that turns are
// handed out twice.
func (g txnGroups) Arbiter() ring.NodeID {
	if g.s.pid%5 == 0 {
		return g.s.n.id
	}
	for _, n := range g.s.n.w.runningNodes() {
		if st, known := n.status(ring.MetaPartition); known && st.Role == "leader" {
			return n.id
		}
	}
	return 0
}

// askArbiter carries an update, and the answer for which the arbiter may wait. Both may be lost or late.
func (g txnGroups) askArbiter(ctx context.Context, to *node, update []byte) ([]byte, error) {
	type result struct {
		answer []byte
		err    error
	}
	from, w := g.s.n, g.s.n.w
	got, err := await(ctx, g.s.scheduler, func(done func(result)) {
		w.carryUnlessLocal(from, to, func() {
			peer := to.txns
			if peer == nil {
				return
			}
			peer.Go(func() {
				answer, err := peer.service.HandlePeer(context.Background(), from.id, update)
				w.carryUnlessLocal(to, from, func() { done(result{answer, err}) })
			})
		})
	})
	if err == nil && got.err == nil {
		w.stats.ArbiterAnswers++
	}
	return got.answer, errors.Join(err, got.err)
}

// DeadIncarnations implements service.Groups.
func (g txnGroups) DeadIncarnations() (dead []service.DeadIncarnations) {
	n := g.s.n
	state := n.worker.State()
	if st, known := n.status(ring.MetaPartition); state == nil || !known || st.Role != "leader" {
		return nil
	}
	for _, m := range state.Nodes {
		if live := liveFrom(&m); max(1, m.ForgottenBelow) < live {
			dead = append(dead, service.DeadIncarnations{Node: m.ID, First: uint32(live)})
		}
	}
	return dead
}

// liveFrom returns the first incarnation of a node that may still start transactions.
func liveFrom(m *meta.Node) uint64 {
	if m.State == meta.Left {
		return m.Incarnation + 1
	}
	return m.Incarnation
}

// HasIncarnation reports whether the metadata group has ever assigned an incarnation.
func (g txnGroups) HasIncarnation(ctx context.Context, id ring.NodeID, number uint64) (bool, error) {
	s, err := g.s.n.readState(ctx)
	if err != nil {
		return false, err
	}
	m, _ := s.Node(id)
	return number <= m.Incarnation, nil
}

// SetForgotten implements service.Groups.
func (g txnGroups) SetForgotten(ctx context.Context, id ring.NodeID, first uint32) error {
	err := g.s.n.awaitChange(ctx, func(old *meta.State) (*meta.State, error) { return old.SetForgotten(id, uint64(first)) })
	if err == nil {
		g.s.n.w.stats.Sweeps++
	}
	return err
}
