package service

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/arbiter"
)

// recovery is a transaction that this node finishes because its coordinator does not.
type recovery struct {
	txn       command.InDoubtTxn
	started   time.Time
	number    uint64        // counts the recoveries that got a place
	task      *task         // nil while the coordinator is being asked
	done      chan struct{} // closed at the conclusion or the end; never if another recovery took the place
	concluded bool          // used by the task only
}

// ReportInDoubt is called when an attempt was in doubt for too long. If its coordinator does not reply that it is still
// running, the attempt is recovered. It does not block.
func (s *Service) ReportInDoubt(o command.InDoubtTxn) {
	r := &recovery{txn: o, started: s.sched.Now(), done: make(chan struct{})}
	replaced, ok := s.reserve(r)
	if !ok {
		return
	}
	s.spawn(func(ctx context.Context) {
		if replaced != nil {
			replaced.task.stop()
		}
		if s.askCoordinator(ctx, o.ID) == progressRunning {
			s.release(r)
			return
		}
		s.recover(r)
	})
}

// reserve takes one of the MaxRecoveries places for r, or returns false. Recoveries that need an unavailable group cannot
// finish, and would fill all places in time. So they get half of the places, replace each other after minStuckTime, and are
// replaced by any other recovery at once. replaced is one that lost its place to r.
func (s *Service) reserve(r *recovery) (replaced *recovery, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.identity == nil || s.recoveries[r.txn.ID] != nil {
		return nil, false
	}
	limit, minTime := s.cfg.MaxRecoveries, time.Duration(0)
	if s.unavailable.of(r.txn.Participants) != nil {
		limit, minTime = limit/2, minStuckTime
	}
	if len(s.recoveries) >= limit {
		if replaced = s.stuckSince(r.started.Add(-minTime)); replaced == nil {
			return nil, false
		}
		delete(s.recoveries, replaced.txn.ID)
	}
	s.reserved++
	r.number = s.reserved
	s.recoveries[r.txn.ID] = r
	return replaced, true
}

// stuckSince returns the first recovery that needs an unavailable group and started by then, or nil. The caller holds mu.
func (s *Service) stuckSince(then time.Time) (first *recovery) {
	for _, r := range s.recoveries {
		if (first == nil || r.number < first.number) &&
			r.task != nil && !r.started.After(then) && s.unavailable.of(r.txn.Participants) != nil {
			first = r
		}
	}
	return first
}

// progress is what a node answers about a coordinator of its own. The numbers travel between nodes.
type progress byte

const (
	progressUnknown  progress = 0 // it has ended, or was of another process
	progressRunning  progress = 1 // it is still deciding
	progressNotBegun progress = 2 // this process has not given out the ID
)

// askCoordinator asks the node of t's coordinator about it. No answer counts as progressUnknown: a needless recovery does no harm.
func (s *Service) askCoordinator(ctx context.Context, t command.TxnID) progress {
	id := s.currentIdentity()
	if t.Node == id.Node {
		return s.progressOf(t)
	}
	ctx, cancel := sched.WithTimeout(ctx, s.sched, askTimeout)
	defer cancel()
	b, err := s.cfg.Groups.AskTxn(ctx, t.Node, appendQuestion(nil, t))
	if err != nil || len(b) != 1 {
		return progressUnknown
	}
	return progress(b[0])
}

// recover starts a recovery that has a place.
func (s *Service) recover(r *recovery) {
	id, o := s.currentIdentity(), r.txn
	core := txn.NewRecovery(txn.RecoveryConfig{
		Txn: o, PublicID: id.keys().Format(o.ID, o.Primary),
		Ballot: command.Ballot{Node: id.Node, Nonce: s.newNonce(id.Incarnation)}, Seed: s.sched.Seed(),
	})
	t := s.newTask(core, func(e *txn.Effects) { s.onRecoveryEffects(r, e) })
	if s.cfg.Observer != nil {
		t.observe = s.cfg.Observer.Recovery(o.ID, core)
	}
	s.mu.Lock()
	r.task = t
	s.mu.Unlock()
	s.recoveriesStarted.Add(1)
	s.cfg.Logger.Debug("recovering transaction", "txn", o.ID.String(), "attempt", uint32(o.Attempt))
	r.task.step(txn.Start{})
}

func (s *Service) onRecoveryEffects(r *recovery, e *txn.Effects) {
	if e.Conclusion != txn.Inconclusive {
		r.concluded = true
		close(r.done)
	}
	if e.Finished {
		if !r.concluded {
			close(r.done)
		}
		s.release(r)
	}
}

// release gives up the place of r.
func (s *Service) release(r *recovery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.task == nil {
		close(r.done) // it never started
	}
	if s.recoveries[r.txn.ID] == r {
		delete(s.recoveries, r.txn.ID)
	}
}

var errMalformedQuestion = errors.New("malformed question about a transaction")

// appendQuestion encodes the question whether t is still running.
func appendQuestion(dst []byte, t command.TxnID) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(t.Node))
	dst = binary.BigEndian.AppendUint32(dst, t.Incarnation)
	return binary.BigEndian.AppendUint64(dst, t.Seq)
}

// HandlePeer answers another node's question whether a transaction of this node is still running: one byte, a progress. It also
// answers a node that asks for turns, which may take 50 ms.
func (s *Service) HandlePeer(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	if arbiter.IsUpdate(body) {
		return s.arbitrate(from, body)
	}
	if len(body) != 16 {
		return nil, errMalformedQuestion
	}
	t := command.TxnID{
		Node:        ring.NodeID(binary.BigEndian.Uint32(body)),
		Incarnation: binary.BigEndian.Uint32(body[4:]),
		Seq:         binary.BigEndian.Uint64(body[8:]),
	}
	return []byte{byte(s.progressOf(t))}, nil
}
