//go:build unix

package wholetest

import (
	"context"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
)

// Somebody erases a name from the last entry. The group has handled it, so nothing is wrong.
func TestErasureInAHandledEntryRaisesNoWarning(t *testing.T) {
	monitoredScript(t, func(g *monitoredGroup) {
		stop, _ := g.startWorker()
		g.appendTo(1)
		g.pass(2 * time.Second)
		_, err := g.c.Put(g.within(patience), client.EntryKey("shop/j/{0}", 1), []byte("erased"))
		g.must(err)
		g.wantFor(10*time.Second, idle)
		stop()
		stop, _ = g.startWorker()
		defer stop()
		g.wantFor(30*time.Second, func(int) { g.appendTo(1) })
	})
}

// A total lies beside the journals. It is no journal and needs no operator, but it changes during each look at it.
func TestBusyKeyBesideTheJournalsRaisesNoWarning(t *testing.T) {
	monitoredScript(t, func(g *monitoredGroup) {
		stop, _ := g.startWorker()
		defer stop()
		g.appendTo(1)
		g.pass(time.Second)
		for range 4 {
			defer routine.Start(g.t.Context(), func(ctx context.Context) {
				for ctx.Err() == nil {
					_, _ = g.c.Transact(ctx, client.NewTxn().Add("shop/j/total", 1))
				}
			})()
		}
		g.wantFor(groupMaxLag+5*time.Second, idle)
	})
}

// Each entry waits for 9 s. Another worker comes and goes at once, and no entry waits longer for that.
func TestWorkerThatLeavesASteadyBacklogRaisesNoWarning(t *testing.T) {
	monitoredScript(t, func(g *monitoredGroup) {
		g.takes = 995 * time.Millisecond
		stop, _ := g.startWorker()
		defer stop()
		g.pass(time.Second)
		for range 9 {
			g.appendTo(1)
		}
		g.wantFor(time.Minute, func(second int) {
			g.appendTo(1)
			if second == 20 {
				_, err := g.c.Put(g.within(patience), "shop/at/live/workers/other", nil)
				g.must(err)
				g.must(g.c.Delete(g.within(patience), "shop/at/live/workers/other"))
			}
		})
	})
}
