package service

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/txn/internal/arbiter"
)

// A request for contended keys waits in this node's lines as any other. But while the node has a session with the arbiter, only the arbiter
// starts it. Without a session the lines do, so the loss of the arbiter costs only time (PROTOCOL.md, rule C4).

const (
	arbiterTimeout = 500 * time.Millisecond // of a call; a slower arbiter ends the session
	sessionPause   = 500 * time.Millisecond // between two sessions
	maxTurnKeys    = 64                     // a request that writes more keys does not go to the arbiter
)

// arbiterFinder is Groups that name an arbiter, as cluster.Node.Arbiter does.
type arbiterFinder interface {
	Arbiter() ring.NodeID
}

var _ arbiterFinder = nodeGroups{}

// turns is this node's side of its session with the arbiter. contention.mu guards it.
type turns struct {
	active  bool               // there is a session
	waiting map[uint64]*ticket // all waiting tickets that are for the arbiter, also without a session
	arrived []*ticket          // for the next update; may contain tickets that have stopped waiting
	ended   []uint64           // for the next update
	changed chan struct{}      // holds a token when the next update has something to tell
}

// wave is the tickets of this node that the arbiter has started together.
type wave struct {
	at      time.Time // by the arbiter's clock
	running int
	changed chan struct{} // holds a token when one of them has ended
	ended   chan struct{} // closed when all have
}

// needsArbiter reports whether t writes a contended key. With a hot key it is better off with a last agent.
func (t *ticket) needsArbiter(now time.Time) bool {
	written, contended := 0, false
	for _, u := range t.uses {
		if u.writes {
			written++
			contended = contended || u.contended(now)
		}
	}
	_, hot := t.hotGroup(now)
	return contended && !hot && written <= maxTurnKeys
}

// add notes a ticket that waits for the arbiter.
func (q *turns) add(t *ticket) {
	q.waiting[t.number] = t
	if q.active {
		q.arrived = append(q.arrived, t)
		routine.Signal(q.changed)
	}
}

// remove notes the end of a ticket that was for the arbiter.
func (q *turns) remove(t *ticket) {
	delete(q.waiting, t.number)
	if t.asked && q.active {
		q.ended = append(q.ended, t.number)
		routine.Signal(q.changed)
	}
	if w := t.wave; w != nil {
		routine.Signal(w.changed)
		w.running--
		if w.running == 0 {
			close(w.ended)
		}
	}
}

// oldestFirst returns the tickets that wait for the arbiter.
func (q *turns) oldestFirst() []*ticket {
	return slices.SortedFunc(maps.Values(q.waiting), byArrival)
}

// takeTurns keeps a session with the arbiter whenever the cluster has one, until ctx ends.
func (s *Service) takeTurns(ctx context.Context) {
	finder, ok := s.cfg.Groups.(arbiterFinder)
	for ok && sched.Sleep(ctx, s.sched, sessionPause) {
		if s.cfg.Level() < feature.Turns {
			continue
		}
		if node := finder.Arbiter(); node != 0 {
			s.contention.beginSession()
			s.runSession(ctx, finder, node)
			s.contention.endSession(s.sched.Now())
		}
	}
}

// runSession exchanges updates for turns until a call fails, or the node is not the arbiter any more. It reports the ends of a wave together,
// since the arbiter waits for all of them.
func (s *Service) runSession(ctx context.Context, finder arbiterFinder, node ring.NodeID) {
	for seq := uint64(0); ; seq++ {
		update, ok := s.awaitUpdate(ctx)
		if !ok || finder.Arbiter() != node {
			return
		}
		update.Seq = seq
		answer, err := s.askArbiter(ctx, node, update)
		if err != nil {
			s.cfg.Logger.Debug("the arbiter has failed; contended transactions wait at this node", "arbiter", node, "err", err)
			return
		}
		if w := s.contention.startWave(answer, s.sched.Now()); w != nil {
			s.awaitWave(ctx, w)
		}
	}
}

// awaitWave waits until the tickets of w have ended, or the wave has run out of time.
func (s *Service) awaitWave(ctx context.Context, w *wave) {
	started := s.sched.Now()
	wait := func(event <-chan struct{}, limit time.Duration) {
		limited, cancel := s.sched.WithDeadline(ctx, started.Add(limit))
		defer cancel()
		s.sched.Wait(event, limited.Done(), nil)
	}
	wait(w.changed, arbiter.MaxWave)
	wait(w.ended, arbiter.WaveTime(s.sched.Now().Sub(started)))
}

// awaitUpdate waits until there is a reason to call the arbiter. It returns false if ctx has ended.
func (s *Service) awaitUpdate(ctx context.Context) (arbiter.Update, bool) {
	for {
		if update, due := s.contention.nextUpdate(); due {
			return update, ctx.Err() == nil
		}
		if s.sched.Wait(s.contention.turns.changed, ctx.Done(), nil) != 0 {
			return arbiter.Update{}, false
		}
	}
}

func (s *Service) askArbiter(ctx context.Context, node ring.NodeID, u arbiter.Update) (arbiter.Answer, error) {
	ctx, cancel := sched.WithTimeout(ctx, s.sched, arbiterTimeout)
	defer cancel()
	message, err := s.cfg.Groups.AskTxn(ctx, node, u.Encode())
	if err != nil {
		return arbiter.Answer{}, err
	}
	return arbiter.DecodeAnswer(message)
}

// arbitrate answers a node that takes this one for the arbiter.
func (s *Service) arbitrate(from ring.NodeID, message []byte) ([]byte, error) {
	update, err := arbiter.DecodeUpdate(message)
	if err != nil {
		return nil, err
	}
	answer, err := s.arbiter.Exchange(from, update)
	if err != nil {
		return nil, err
	}
	return answer.Encode(), nil
}

// beginSession hands the waiting tickets over to the arbiter.
func (c *contention) beginSession() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.turns.active = true
	c.turns.arrived = c.turns.oldestFirst()
}

// endSession lets this node's lines start the tickets that have waited for the arbiter. They keep their places.
func (c *contention) endSession(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.turns.active = false
	c.turns.arrived, c.turns.ended = nil, nil
	var next candidates
	next.add(c.turns.oldestFirst()...)
	c.startCandidates(next, now)
}

// nextUpdate returns what the arbiter does not know yet. due is false if there is nothing to tell it, and nothing to wait for.
func (c *contention) nextUpdate() (u arbiter.Update, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := &c.turns
	for _, t := range q.arrived {
		if t.state == ticketWaits {
			t.asked = true
			u.Arrived = append(u.Arrived, t.request())
		}
	}
	u.Ended = q.ended
	q.arrived, q.ended = nil, nil
	for _, t := range q.waiting {
		if t.state == ticketWaits { // an outdated one gets no turn, so the arbiter would answer at once
			return u, true
		}
	}
	return u, len(u.Ended) > 0
}

// request describes t for the arbiter.
func (t *ticket) request() arbiter.Request {
	r := arbiter.Request{Number: t.number, Keys: make([]arbiter.Key, 0, len(t.uses))}
	for _, u := range t.uses {
		if !u.writes {
			continue
		}
		r.Keys = append(r.Keys, arbiter.KeyOf(u.key))
		if last := len(r.Keys) - 1; u.compared {
			r.Keys[r.Compared], r.Keys[last] = r.Keys[last], r.Keys[r.Compared]
			r.Compared++
		}
	}
	return r
}

// startWave carries out the arbiter's answer. It returns nil if that starts no ticket.
func (c *contention) startWave(answer arbiter.Answer, now time.Time) *wave {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &wave{at: answer.At, changed: make(chan struct{}, 1), ended: make(chan struct{})}
	for _, turn := range answer.Turns {
		t := c.turns.waiting[turn.Number]
		switch {
		case t == nil || t.state != ticketWaits: // the next update tells the arbiter of its end
		case turn.Verdict == arbiter.Outdated:
			t.outdate()
		default:
			t.wave = w
			w.running++
			c.start(t, now)
		}
	}
	if w.running == 0 {
		return nil
	}
	return w
}
