//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Two programs share a cluster and no key. Computing is free here, so only the waiting rules can slow the first one.
func TestSlowNeighbourSlowsNoContendedKeys(t *testing.T) {
	tier.Long(t)
	for _, how := range []waiting{withoutTurns, withTurns} {
		playNearby(t, how, func(w *world) {
			draws := newSharedDraws(t)
			var apps []*client.Client
			for _, n := range w.nodes {
				apps = append(apps, w.oneAttemptAt(n))
			}
			transfers := func(name string, callers, accounts int, p api.TxnProtocol, commits *atomic.Int64) (stop func()) {
				return repeatRequests(w, callers, func(ctx context.Context, i int) {
					pair := draws.perm(accounts)
					transfer := client.NewTxn(client.Protocol(p)).Add(fmt.Sprint(name, pair[0]), -1).Add(fmt.Sprint(name, pair[1]), 1)
					if _, err := apps[i%len(apps)].Transact(ctx, transfer); err == nil {
						commits.Add(1)
					}
				})
			}
			var commits atomic.Int64
			count := func() int64 {
				w.pass(time.Second)
				commits.Store(0)
				w.pass(3 * time.Second)
				return commits.Load()
			}
			defer transfers("f/", 9, 4, api.ProtocolAuto, &commits)()
			alone := count()
			for _, p := range []api.TxnProtocol{"2pc", "3pc"} {
				stop := transfers("s/", 24, 20, p, new(atomic.Int64))
				beside := count()
				stop()
				if t.Logf("%s: %d commits alone, %d beside %s", how, alone, beside, p); beside < alone*7/10 {
					t.Errorf("%s: a neighbour with %s has slowed the transfers", how, p)
				}
			}
		})
	}
}

// Only the arbiter sees both programs here.
func TestSlowNeighbourAtAnotherNodeSlowsNoContendedKeys(t *testing.T) {
	tier.Long(t)
	playNearby(t, withTurns, func(w *world) {
		draws := newSharedDraws(t)
		transfers := func(nodes []*node, name string, callers, accounts int, p api.TxnProtocol, commits *atomic.Int64) (stop func()) {
			var apps []*client.Client
			for _, n := range nodes {
				apps = append(apps, w.oneAttemptAt(n))
			}
			return repeatRequests(w, callers, func(ctx context.Context, i int) {
				pair := draws.perm(accounts)
				transfer := client.NewTxn(client.Protocol(p)).Add(fmt.Sprint(name, pair[0]), -1).Add(fmt.Sprint(name, pair[1]), 1)
				if _, err := apps[i%len(apps)].Transact(ctx, transfer); err == nil {
					commits.Add(1)
				}
			})
		}
		var commits atomic.Int64
		count := func() int64 {
			w.pass(time.Second)
			commits.Store(0)
			w.pass(3 * time.Second)
			return commits.Load()
		}
		defer transfers(w.nodes[:2], "f/", 9, 4, api.ProtocolAuto, &commits)()
		alone := count()
		defer transfers(w.nodes[2:], "s/", 24, 20, api.Protocol3PC, new(atomic.Int64))()
		beside := count()
		t.Logf("%d commits alone, %d beside the neighbour", alone, beside)
		if beside < alone*7/10 {
			t.Error("the neighbour has slowed the transfers")
		}
	})
}

// The shop at the arbiter's node saves a round trip in each wave.
func TestFastNeighbourSlowsNoCarts(t *testing.T) {
	tier.Long(t)
	playNearby(t, withTurns, func(w *world) {
		arbiter, tea := w.arbiter(), &shop{w: w, name: "tea"}
		defer tea.open(w.filter(func(n *node) bool { return n != arbiter }))()
		w.pass(time.Second)
		alone := tea.count(3 * time.Second)
		defer (&shop{w: w, name: "rum"}).open([]*node{arbiter})()
		w.pass(time.Second)
		beside := tea.count(3 * time.Second)
		t.Logf("%d commits alone, %d beside the neighbour", alone, beside)
		if beside < alone*8/10 {
			t.Error("the neighbour has slowed the carts")
		}
	})
}
