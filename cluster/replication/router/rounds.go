package router

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// AskShares calls ask with the index of each share, as FanOutOrFail does. ask returns the partitions that its node's answer lacks.
// AskShares returns those, and the ones without a known node, in ascending order.
func AskShares(
	ctx context.Context, shares []Share, ask func(ctx context.Context, i int) ([]ring.PartitionID, error),
) (left []ring.PartitionID, err error) {
	lacking := make([][]ring.PartitionID, len(shares))
	err = FanOutOrFail(ctx, len(shares), func(ctx context.Context, i int) (err error) {
		lacking[i] = shares[i].Partitions
		if shares[i].Node != 0 {
			lacking[i], err = ask(ctx, i)
		}
		return err
	})
	left = slices.Concat(lacking...)
	slices.Sort(left)
	return left, err
}

// Reroute updates the router after a repeatable call for a share, and returns the partitions for which another attempt may succeed.
// Unless the call has failed with err, the node leads all of the share but notLed. For those it has named leaders, 0 if it knows none.
func Reroute(r *Router, asked Share, notLed []ring.PartitionID, leaders []ring.NodeID, err error) []ring.PartitionID {
	if err == nil {
		for i, p := range notLed {
			r.Invalidate(p, asked.Node, leaders[i])
		}
		// An attempt of a snapshot needs all leaders at once, so it cannot find them by turns as other requests do.
		for _, p := range asked.Partitions {
			if !slices.Contains(notLed, p) {
				r.Invalidate(p, 0, asked.Node)
			}
		}
		return notLed
	}
	if !r.ShouldRetry(asked.Partitions[0], asked.Node, Options{Repeatable: true}, err) {
		return nil
	}
	if errors.Is(err, transport.ErrExpired) { // says nothing about the node: another node's refusal may have canceled the call
		return asked.Partitions
	}
	for _, p := range asked.Partitions {
		r.Invalidate(p, asked.Node, 0)
	}
	return asked.Partitions
}

// Rounds paces the rounds of one request, and decides when it gives up.
type Rounds struct {
	Attempt int           // the number of the present round, from 0
	Pause   time.Duration // after the present round; it doubles up to MaxPause

	router *Router
	begin  time.Time
}

// NewRounds returns the Rounds of a request that begins now, with its first pause.
func NewRounds(r *Router, pause time.Duration) *Rounds {
	return &Rounds{Pause: pause, router: r, begin: time.Now()}
}

// Next waits for the next round. It returns ErrNoLeader if ctx ends, or if one of the partitions that are left has lost its
// majority: see Router.CheckMajority.
func (l *Rounds) Next(ctx context.Context, left []ring.PartitionID) error {
	traffic.Of(ctx).BeginLeaderWait()
	if err := l.router.CheckMajority(l.begin, left); err != nil {
		return err
	}
	if !routine.Sleep(ctx, l.Pause) {
		return cmp.Or(l.router.CheckMajority(time.Time{}, left), ErrNoLeader)
	}
	l.Attempt++
	l.Pause = min(2*l.Pause, MaxPause)
	return nil
}
