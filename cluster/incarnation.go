package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
)

// incarnation is the number of this start of the node. The metadata group gives every start a number, higher than those of all
// starts before.
type incarnation struct {
	*localNode
	clusterState *clusterState
	members      *members
	duplicates   *duplicates

	number atomic.Uint64 // 0 until it is confirmed
	known  chan struct{} // closed once it is
}

func (i *incarnation) current() uint64 { return i.number.Load() }

func (i *incarnation) wait(ctx context.Context) (uint64, error) {
	select {
	case <-i.known:
		return i.current(), nil
	case <-ctx.Done():
		return 0, fmt.Errorf("wait for this start's number: %w", context.Cause(ctx))
	case <-i.ctx.Done():
		return 0, context.Cause(i.ctx)
	}
}

func (i *incarnation) renew(ctx context.Context) (uint64, error) {
	if _, err := i.wait(ctx); err != nil {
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
		case <-i.ctx.Done():
			return 0, context.Cause(i.ctx)
		case <-time.After(incarnationRetry):
		}
	}
}

const incarnationRetry = 100 * time.Millisecond

// begin gets the number of this start. An attempt of unknown outcome may have used one up. It cannot take effect after a later one,
// because each is conditional on the State that it read.
func (i *incarnation) begin() {
	for {
		number, err := i.next()
		if err == nil {
			i.number.Store(number)
			close(i.known)
			i.check(i.members.router.State()) // a higher one may have been applied before this one was confirmed
			return
		}
		if endsMembership(err) {
			i.fail(err)
			return
		}
		i.logger.Debug("begin incarnation", "err", err)
		select {
		case <-i.ctx.Done():
			return
		case <-time.After(incarnationRetry):
		}
	}
}

// endsMembership reports whether this node can no longer be a member: another process runs as it, or it was replaced.
func endsMembership(err error) bool {
	return errors.Is(err, ErrDuplicateNode) || errors.Is(err, meta.ErrLeft) || errors.Is(err, meta.ErrWrongCluster)
}

// next takes the next number. In the same change it updates the node's addresses, after another search for a process at the former
// one.
func (i *incarnation) next() (number uint64, err error) {
	ctx, cancel := context.WithTimeout(i.ctx, changeTimeout)
	defer cancel()
	a := i.joinRequest()
	asked := "" // an address that does not answer takes a second, in which others change the State: do not ask it in each attempt
	state, err := i.clusterState.change(ctx, func(s *meta.State) (*meta.State, error) {
		if me, _ := s.Member(a.UUID); me.Peer != asked {
			if err := i.duplicates.checkFormerAddress(ctx, s); err != nil {
				return nil, err
			}
			asked = me.Peer
		}
		next, _, err := s.Admit(a, i.members.alive)
		if errors.Is(err, meta.ErrNoChange) {
			next, err = s, nil
		}
		if err != nil {
			return nil, err
		}
		next, number, err = next.StartIncarnation(i.self(), i.instanceID)
		return next, err
	})
	if router := i.members.router; err == nil && router.State() == nil {
		// Damage has destroyed the stored State, and whoever has the number needs the ring. The worker sets all later ones.
		err = i.duplicates.executor.Wait(ctx, func(*worker.Worker) {
			if router.State() == nil {
				router.SetState(state)
			}
		})
	}
	return number, err
}

// check stops the node if a later start of it has got a number: then two processes run with one identity, and each breaks what the
// other has promised.
func (i *incarnation) check(s *meta.State) {
	number := i.current()
	if s == nil || number == 0 || i.ctx.Err() != nil {
		return
	}
	me, ok := s.Member(i.identity.Load().UUID)
	if ok && me.Incarnation > number && me.InstanceID != i.instanceID {
		i.fail(i.duplicateError("it was started again, at " + me.Peer))
	}
}

// Incarnations are those of one node, past and present.
type Incarnations struct {
	Node           ring.NodeID
	Live           uint64 // the first that may still begin transactions: the present one, or the next of a node that left
	ForgottenBelow uint64 // the first that groups may still know transactions of; those from here to below Live are to be removed
}

func incarnationsOf(s *meta.State) ([]Incarnations, error) {
	if s == nil {
		return nil, ErrNotMember
	}
	out := make([]Incarnations, 0, len(s.Nodes))
	for _, m := range s.Nodes {
		in := Incarnations{Node: m.ID, Live: m.Incarnation, ForgottenBelow: max(1, m.ForgottenBelow)}
		if m.State == meta.Left {
			in.Live++
		}
		out = append(out, in)
	}
	return out, nil
}
