//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// shop has buyers that order three of its articles at a time. They repeat no request.
type shop struct {
	w                          *world
	name                       string
	serial, committed, unknown atomic.Int64
}

const (
	shopArticles = 20
	shopBuyers   = 12
)

// open starts the buyers at these nodes.
func (s *shop) open(nodes []*node) (stop func()) {
	var apps []*client.Client
	for _, n := range nodes {
		apps = append(apps, s.w.oneAttemptAt(n))
	}
	return repeatRequests(s.w, shopBuyers, func(ctx context.Context, i int) {
		n := s.serial.Add(1)
		cart := client.NewTxn().Put(fmt.Sprint(s.name, "/order/", n), nil)
		for _, article := range rand.New(rand.NewPCG(uint64(n), 1)).Perm(shopArticles)[:3] {
			cart.Add(fmt.Sprint(s.name, "/stock/", article), -1)
		}
		switch _, err := apps[i%len(apps)].Transact(ctx, cart); {
		case err == nil:
			s.committed.Add(1)
		case errors.Is(err, client.ErrUnknownOutcome) && ctx.Err() == nil:
			s.unknown.Add(1)
		}
	})
}

// count returns the commits of a period.
func (s *shop) count(period time.Duration) int64 {
	before := s.committed.Load()
	s.w.pass(period)
	return s.committed.Load() - before
}

// waiting says where contended transactions wait.
type waiting string

const (
	withTurns    waiting = "with turns"
	withoutTurns waiting = "without turns" // at their own nodes, as in a cluster with a far node
)

// playNearby plays a script on three nodes that are near enough to take turns.
func playNearby(t *testing.T, how waiting, play func(*world)) {
	runScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.noArbiter = how == withoutTurns
		w.enlarge(distances{equal, 4 * time.Millisecond})
		if w.form(); w.makeWhole() {
			w.pass(8 * time.Second)
			play(w)
		}
	})
}

func (w *world) arbiter() *node {
	return w.any(func(n *node) bool { return n.running() && n.process.node.Load().LeadsMeta() })
}

// Computing is free here, so the gain comes from the rounds that a cart saves. A second shop has its turns in the same waves.
func TestTurnsServeMoreCarts(t *testing.T) {
	tier.Long(t)
	var without, with, beside int64
	playNearby(t, withoutTurns, func(w *world) {
		tea := &shop{w: w, name: "tea"}
		defer tea.open(w.nodes)()
		w.pass(time.Second)
		without = tea.count(4 * time.Second)
	})
	playNearby(t, withTurns, func(w *world) {
		tea, rum := &shop{w: w, name: "tea"}, &shop{w: w, name: "rum"}
		defer tea.open(w.nodes)()
		w.pass(time.Second)
		with = tea.count(4 * time.Second)
		defer rum.open(w.nodes)()
		w.pass(time.Second)
		beside = tea.count(4 * time.Second)
	})
	t.Logf("carts in 4 s: %d without turns, %d with turns, %d beside another shop", without, with, beside)
	if with < without*5/4 || beside < with*8/10 {
		t.Error("want a quarter more with turns, and at most a fifth less beside another shop")
	}
}

func TestCartsOutlastTheArbiter(t *testing.T) {
	tier.Long(t)
	for name, silently := range map[string]bool{"killed": false, "frozen": true} {
		t.Run(name, func(t *testing.T) {
			playNearby(t, withTurns, func(w *world) {
				arbiter, tea := w.arbiter(), &shop{w: w, name: "tea"}
				defer tea.open(w.filter(func(n *node) bool { return n != arbiter }))()
				defer (&shop{w: w, name: "rum"}).open([]*node{arbiter})()
				w.pass(time.Second)
				before := tea.count(time.Second)
				w.kill(arbiter, silently)
				w.pass(5 * time.Second)
				after := tea.count(time.Second)
				t.Logf("carts a second: %d before, %d after 5 s", before, after)
				if after < before*8/10 || tea.unknown.Load() > 0 {
					w.fail("%d carts a second before, and %d after 5 s; %d outcomes are unknown", before, after, tea.unknown.Load())
				}
			})
		})
	}
}

// With a far node no request may go to the arbiter, so both runs follow the same rules. The bound allows for the noise of a few hundred carts.
func TestFarNodeSlowsNoCarts(t *testing.T) {
	tier.Search(t)
	for _, farArbiter := range []bool{false, true} {
		carts := make(map[waiting]int64)
		for _, how := range []waiting{withoutTurns, withTurns} {
			playNearby(t, how, func(w *world) {
				arbiter := w.arbiter()
				w.moveAway(w.any(func(n *node) bool { return (n == arbiter) == farArbiter }))
				tea := &shop{w: w, name: "tea"}
				defer tea.open(w.nodes)()
				w.pass(10 * time.Second)
				carts[how] = tea.count(time.Minute)
				for _, n := range w.nodes {
					if id := n.process.node.Load().Arbiter(); id != 0 {
						w.fail("%v takes its turns at node %d", n, id)
					}
				}
			})
		}
		t.Logf("the arbiter is far: %t; carts in a minute: %v", farArbiter, carts)
		if carts[withTurns] < carts[withoutTurns]*8/10 {
			t.Error("turns have slowed the carts")
		}
	}
}
