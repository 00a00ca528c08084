package membership

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// Incarnation is the number of this start of the node. The metadata group gives every start a number, higher than those of all
// starts before.
type Incarnation struct {
	proc       *local.Process
	router     *router.Router
	executor   *executor.Executor
	state      *ClusterState
	liveness   *Liveness
	duplicates *Duplicates
	request    func() meta.JoinRequest // how this node introduces itself

	number atomic.Uint64 // 0 until it is confirmed
	known  chan struct{} // closed once it is
}

// NewIncarnation returns an Incarnation. Begin must run once the node is a member.
func NewIncarnation(
	p *local.Process, r *router.Router, e *executor.Executor, s *ClusterState, l *Liveness, d *Duplicates, request func() meta.JoinRequest,
) *Incarnation {
	return &Incarnation{proc: p, router: r, executor: e, state: s, liveness: l, duplicates: d, request: request, known: make(chan struct{})}
}

// Current is the number of this start: higher than that of every earlier start of this node, and no other process ever has it.
// It is 0 until a majority of the metadata group has stored it, soon after the start or the admission.
func (i *Incarnation) Current() uint64 { return i.number.Load() }

// Wait waits until the number is confirmed and returns it. Errors: the cause of ctx's end, or why the node stops.
func (i *Incarnation) Wait(ctx context.Context) (uint64, error) {
	select {
	case <-i.known:
		return i.Current(), nil
	case <-ctx.Done():
		return 0, fmt.Errorf("wait for this start's number: %w", context.Cause(ctx))
	case <-i.proc.Context().Done():
		return 0, context.Cause(i.proc.Context())
	}
}

// Renew gives this process another number, higher than its present one, as if it had started again. Errors:
// ErrUnavailable, ErrUnknownOutcome; then the node may have one more number, which it never uses.
func (i *Incarnation) Renew(ctx context.Context) (uint64, error) {
	if _, err := i.Wait(ctx); err != nil {
		return 0, err
	}
	for {
		number, err := i.next()
		if err == nil {
			i.number.Store(number)
			return number, nil
		}
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("renew this start's number: %w", err)
		case <-i.proc.Context().Done():
			return 0, context.Cause(i.proc.Context())
		case <-time.After(incarnationRetry):
		}
	}
}

const incarnationRetry = 100 * time.Millisecond

// Begin gets the number of this start. An attempt of unknown outcome may have used one up. It cannot take effect after a later one,
// because each is conditional on the node's entry as it has read it.
func (i *Incarnation) Begin() {
	for {
		number, err := i.next()
		if err == nil {
			i.number.Store(number)
			close(i.known)
			i.Check(i.router.State()) // a higher one may have been applied before this one was confirmed
			return
		}
		if endsMembership(err) {
			i.proc.Fail(err)
			return
		}
		i.proc.Logger.Debug("begin incarnation", "err", err)
		if !routine.Sleep(i.proc.Context(), incarnationRetry) {
			return
		}
	}
}

// endsMembership reports whether this node can no longer be a member: another process runs as it or at its address, or it was
// replaced.
func endsMembership(err error) bool {
	return errors.Is(err, ErrDuplicateNode) || errors.Is(err, errAddressTaken) || errors.Is(err, meta.ErrLeft) || errors.Is(err, meta.ErrWrongCluster)
}

// next takes the next number. In the same change it updates the node's addresses, after another search for a process at the former
// one, and one for a member at the new one.
func (i *Incarnation) next() (number uint64, err error) {
	ctx, cancel := context.WithTimeout(i.proc.Context(), changeTimeout)
	defer cancel()
	a := i.request()
	asked := "" // an address that does not answer takes a second, in which others change the State: do not ask it in each attempt
	state, err := i.state.changeOwnEntry(ctx, func(s *meta.State) (*meta.State, error) {
		if me, _ := s.Member(a.UUID); me.Peer != asked {
			if err := i.duplicates.checkFormerAddress(ctx, s); err != nil {
				return nil, err
			}
			if me.Peer != a.Peer {
				if err := i.duplicates.checkWhoAnswers(ctx, s, a); err != nil {
					return nil, err
				}
			}
			asked = me.Peer
		}
		next, _, err := s.Admit(a, i.liveness.Alive)
		if errors.Is(err, meta.ErrNoChange) {
			next, err = s, nil
		}
		if err != nil {
			return nil, err
		}
		next, number, err = next.StartIncarnation(i.proc.ID(), i.proc.InstanceID)
		return next, err
	})
	if err == nil && i.router.State() == nil {
		// Damage has destroyed the stored State, and whoever has the number needs the ring. The worker sets all later ones.
		err = i.executor.Wait(ctx, func(*worker.Worker) {
			if i.router.State() == nil {
				i.router.SetState(state)
			}
		})
	}
	return number, err
}

// Check stops the node if a later start of it has got a number: then two processes run with one identity, and each breaks what the
// other has promised.
func (i *Incarnation) Check(s *meta.State) {
	number := i.Current()
	if s == nil || number == 0 || i.proc.Context().Err() != nil {
		return
	}
	me, ok := s.Member(i.proc.Identity().UUID)
	if ok && me.Incarnation > number && me.InstanceID != i.proc.InstanceID {
		i.proc.Fail(i.duplicates.duplicateError("it was started again, at " + me.Peer))
	}
}

// Incarnations are those of one node, past and present.
type Incarnations struct {
	Node           ring.NodeID
	Live           uint64 // the first that may still begin transactions: the present one, or the next of a node that left
	ForgottenBelow uint64 // the first that groups may still know transactions of; those from here to below Live are to be removed
}

// IncarnationsOf lists those of all nodes that s has. s is nil while this node is no member.
func IncarnationsOf(s *meta.State) ([]Incarnations, error) {
	if s == nil {
		return nil, router.ErrNotMember
	}
	out := make([]Incarnations, 0, len(s.Nodes))
	for _, m := range s.Nodes {
		out = append(out, Incarnations{Node: m.ID, Live: m.FirstLive(), ForgottenBelow: max(1, m.ForgottenBelow)})
	}
	return out, nil
}
