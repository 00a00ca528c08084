package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

// txnService connects clients to the service.Service of one process, and has the process's lock acquires.
type txnService struct {
	*scheduler
	service      *service.Service
	incarnation  uint32         // 0 until the metadata group has assigned it
	calls        []*txnCall     // that wait for an answer
	acquires     []*lockAcquire // includes finished ones
	acquireCount uint64
	early        *txn.WatermarkTracker // see Bugs.EarlyWatermark
}

const (
	defaultTimeout   = 5 * time.Second
	incarnationRetry = 100 * time.Millisecond
	answerSlack      = 500 * time.Millisecond // how late an answer may be
)

func newTxnService(n *node) *txnService {
	s := &txnService{scheduler: n.sched}
	cfg := service.Config{
		Groups: txnGroups{s}, Identify: s.identify, Scheduler: s.scheduler, Observer: txnObserver{s}, Logger: n.w.logger(n),
		MaxRecoveries: n.w.maxRecoveries,
	}
	s.service = service.New(cfg)
	return s
}

// identify gets an incarnation from the metadata group, like package membership.
func (s *txnService) identify(ctx context.Context, above uint32) (service.Identity, error) {
	n := s.n
	var number uint64
	begin := func(old *meta.State) (next *meta.State, err error) {
		next, number, err = old.StartIncarnation(n.id, fmt.Sprintf("%s-%d-%d", n.uuid, s.pid, above))
		return next, err
	}
	for sched.Sleep(ctx, s, n.w.randomDuration(0, incarnationRetry)) {
		switch err := n.awaitChange(ctx, begin); {
		case errors.Is(err, meta.ErrLeft): // it was removed while it was down, and gets no newer metadata
			n.leaveCluster()
			return service.Identity{}, err
		case err == nil:
			s.incarnation = uint32(number)
			s.early = txn.NewWatermarkTracker(n.id, s.incarnation)
			s.early.UsePrivateIDs()
			n.w.traceEvent("incarnation", uint64(n.id), number)
			return service.Identity{
				Node: n.id, Incarnation: s.incarnation, ClusterID: clusterID, Ring: n.w.ring, PrivateKey: "private",
			}, nil
		}
	}
	return service.Identity{}, ctx.Err()
}

// processEnded disconnects all clients without an answer.
func (s *txnService) processEnded() {
	w := s.n.w
	for _, c := range s.calls {
		w.after(w.randomDuration(0, 50*time.Millisecond), func() { c.end(nil, errDisconnected) })
	}
	s.calls = nil
	for _, a := range s.acquires {
		a.disconnect()
	}
	s.acquires = nil
}

// txnCall is a client that waits for the answer to a transaction.
type txnCall struct {
	request  *txn.Request
	record   *txnRecord // of the last transaction that ran for it
	answered bool
	answer   func(*txn.Outcome, error)
	reads    map[ring.PartitionID]command.ReadSet // the latest ones, if it is read-only
}

// callKey is the context key of a *txnCall.
type callKey struct{}

// errDisconnected is returned to clients whose connection broke.
var errDisconnected = errors.New("the connection broke")

func (c *txnCall) end(o *txn.Outcome, err error) {
	if !c.answered {
		c.answered = true
		c.answer(o, err)
	}
}

// transact executes a transaction for a client. The client gets a sentinel error of package txn, or errDisconnected.
func (s *txnService) transact(r *txn.Request, answer func(*txn.Outcome, error)) {
	c := &txnCall{request: r, answer: answer}
	if s.dead() {
		c.end(nil, &txn.Error{Err: txn.ErrUnavailable})
		return
	}
	s.calls = append(s.calls, c)
	s.Go(func() { s.serve(c) })
}

// serve is the goroutine of a client's request.
func (s *txnService) serve(c *txnCall) {
	w := s.n.w
	ctx, cancel := context.WithCancel(context.WithValue(context.Background(), callKey{}, c))
	defer cancel()
	s.watchAnswer(c)
	if w.chance(w.clientDisconnectRate) {
		s.after(w.randomDuration(0, time.Second), func() {
			c.end(nil, errDisconnected)
			cancel()
		})
	}
	sent := w.now
	o, err := s.service.Transact(ctx, c.request)
	a := w.changeAnswer(&txn.Response{Outcome: o, Err: err})
	w.probe(s.n, Point{Actor: Coordinator, Step: StepAnswer})
	if s.dead() {
		return
	}
	w.txns.answered(c.record, a)
	w.suspender.recordTxn(c.record, a, sent)
	s.calls = slices.DeleteFunc(s.calls, func(other *txnCall) bool { return other == c })
	c.end(a.Outcome, a.Err)
	w.probe(s.n, Point{Actor: Coordinator, Step: StepAnswer, After: true})
}

// watchAnswer checks that the client gets its answer in time.
func (s *txnService) watchAnswer(c *txnCall) {
	timeout := cmp.Or(c.request.Timeout, defaultTimeout)
	var check func()
	check = func() {
		pauses := s.n.pauses
		s.after(answerSlack, func() {
			switch {
			case c.answered:
			case s.n.pauses != pauses: // the process has not had its time
				check()
			default:
				s.n.w.violate("node %s: a transaction was not answered within %v plus the grace period", s.n.name, timeout)
			}
		})
	}
	s.after(timeout+txn.DefaultGrace, check)
}

// status handles GET /v1/txn/{id}. then gets 0 after an error.
func (s *txnService) status(name string, then func(txn.Status)) {
	s.Go(func() {
		ctx, cancel := sched.WithTimeout(context.WithValue(context.Background(), callKey{}, &txnCall{}), s, defaultTimeout)
		defer cancel()
		st, _ := s.service.TxnStatus(ctx, name) // an error says nothing about the outcome
		then(st)
	})
}

// onInDoubt implements worker.Config.OnInDoubt.
func (n *node) onInDoubt(_ ring.PartitionID, o command.InDoubtTxn) {
	if n.txns != nil && !n.txns.dead() {
		n.w.changeInDoubt(&o)
		n.txns.service.ReportInDoubt(o)
	}
}

// txnObserver records the coordinators and recoveries of a service for the checks.
type txnObserver struct{ s *txnService }

// Coordinator also takes random groups for contended: clients are too few for the service to choose last agents by itself.
func (o txnObserver) Coordinator(cfg *txn.Config) func(txn.Event, *txn.Effects) {
	s, w := o.s, o.s.n.w
	if contended := w.contended(cfg.Plan); contended != nil {
		cfg.Contended, cfg.LastAgent = contended, len(contended) == 1 || cfg.Seed%4 == 0
	}
	cfg.Grace = w.cfg.Bugs.Grace
	record := w.txns.begin(cfg.ID, cfg.Plan, cfg.PublicID)
	s.calls[slices.IndexFunc(s.calls, func(c *txnCall) bool { return c.request == cfg.Plan.Request })].record = record
	s.early.Begin()
	sendsLeft := 0 // until the node crashes
	if w.triggersCrash(w.coordinatorCrashRate) {
		sendsLeft = 1 + w.rng.IntN(3*len(cfg.Plan.Parts)+2)
	}
	return func(ev txn.Event, e *txn.Effects) {
		if sendsLeft > 0 && sendsLeft <= len(e.Commands) {
			s.crashDuringSends()
		}
		sendsLeft -= len(e.Commands)
		record.sent = record.sent || len(e.Commands) > 0
		w.txns.countRefusedLastAgent(record, e.Commands)
		if e.Restart {
			w.stats.Restarts++
			record.setResult(w, resultAborted)
		}
		if e.Finished || e.Response != nil {
			s.early.Finish(record.id)
		}
		if e.Finished {
			record.setFinishedBy("coordinator")
		}
		o.stepped(ev, e)
	}
}

// Recovery compares the conclusion with what clients were told.
func (o txnObserver) Recovery(id command.TxnID, r *txn.Recovery) func(txn.Event, *txn.Effects) {
	n, w := o.s.n, o.s.n.w
	w.stats.Recoveries++
	w.traceEvent("recover", uint64(id.Node)<<32|uint64(id.Incarnation), id.Seq)
	return func(ev txn.Event, e *txn.Effects) {
		if e.Conclusion != txn.Inconclusive {
			w.txns.recovered(n, id, e.Conclusion, r.Decision())
		}
		if record := w.txns.byID[id]; e.Finished && record != nil {
			record.setFinishedBy("node " + n.name)
		}
		o.stepped(ev, e)
	}
}

func (o txnObserver) stepped(ev txn.Event, e *txn.Effects) {
	n := o.s.n
	for i := range e.Commands {
		n.w.txns.countSend(&e.Commands[i])
	}
	if r, ok := ev.(*txn.Reply); ok {
		n.w.txns.countReply(r.Reply)
		n.w.probe(n, Point{Actor: Coordinator, Kind: r.Command.Kind, Group: r.From, Step: StepReply, After: true})
	}
}

// contendedGroups returns which groups a node takes for contended: sometimes one or all. nil leaves the choice to the service.
func (w *world) contendedGroups(p *txn.Plan) []ring.PartitionID {
	all := p.Participants()
	switch n := w.rng.IntN(10); {
	case n < 2:
		return all
	case n < 5:
		i := w.rng.IntN(len(all))
		return all[i : i+1]
	case n < 8:
		return all[:0] // the first attempt is parallel
	}
	return nil
}
