package systemtest

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const (
	holdPayers = 3
	holdFunds  = 1_000_000 // of each payer
)

// TestHoldsKeepTheirBooks runs the recipe holds while its commands, its sweepers and the nodes are killed. Captures arrive around the
// deadline. The books must balance in every snapshot, and each hold must end as its command was told.
func TestHoldsKeepTheirBooks(t *testing.T) {
	tier.Search(t)
	fleet.InBothShapes(t, testHolds)
}

func testHolds(t *testing.T) {
	r := startRecipes(t, "./recipes/holds")
	for payer := range holdPayers {
		if _, err := r.c.Put(t.Context(), fmt.Sprint("available/p", payer), fmt.Append(nil, holdFunds)); err != nil {
			t.Fatal(err)
		}
	}
	sweepers := []*program{r.run(nil, "holds", "sweep"), r.run(nil, "holds", "sweep"), r.run(nil, "holds", "sweep")}
	var (
		payers sync.WaitGroup
		begun  atomic.Int64
		stop   atomic.Bool
		told   sync.Map // the final state of each hold, by its id
	)
	defer payers.Wait()
	defer stop.Store(true)
	for range 6 {
		payers.Go(func() {
			for !stop.Load() {
				n := int(begun.Add(1))
				told.Store(fmt.Sprint(n), r.useHold(n))
			}
		})
	}
	for round := range 6 {
		next := begun.Load() + 20
		r.eventually("more holds", func() bool { return r.auditHolds() != nil && begun.Load() >= next })
		i := round % 3
		sweepers[i].kill()
		r.Nodes[i].Kill()
		sweepers[i] = r.run(nil, "holds", "sweep")
		r.Start(i)
		r.Ready(i)
	}
	stop.Store(true)
	payers.Wait()

	var states map[string]string
	r.eventually("no hold is open", func() bool {
		left := r.values("deadlines/")
		states = r.auditHolds()
		return left != nil && len(left) == 0 && states != nil
	})
	counts := map[string]int{}
	for id, want := range told.Range {
		counts[want.(string)]++
		if got := states[id.(string)]; got != strings.TrimSuffix(want.(string), " before its capture") {
			t.Errorf("hold %s is %q, want %q", id, got, want)
		}
	}
	t.Log(counts)
	if len(counts) != 4 {
		t.Errorf("want holds that end in each of four ways, got %v", counts)
	}
}

// useHold authorizes hold n, and then voids, abandons or captures it. It returns the state in which the hold must end.
func (r *recipes) useHold(n int) string {
	id, valid := fmt.Sprint(n), []string{"1h", "100ms", "1h", "20ms", "100ms", "300ms", "1s"}[n%7]
	if !r.holdCommand(n, "authorize", id, fmt.Sprint("p", n%holdPayers), "shop", "60", valid) {
		r.T.Errorf("hold %s is refused", id)
	}
	switch {
	case n%7 == 0:
		r.holdCommand(n, "void", id)
		return "voided"
	case n%7 == 1:
		return "expired"
	case r.holdCommand(n, "capture", id, "45"):
		return "captured"
	}
	return "expired before its capture"
}

// holdCommand starts a command and kills it after up to 50 ms. It then runs the command until that succeeds or is refused.
func (r *recipes) holdCommand(n int, args ...string) (succeeded bool) {
	const refused = 3
	killed := r.run(nil, "holds", args...)
	r.Pause(time.Duration(n*13%50) * time.Millisecond)
	killed.kill()
	for {
		p := r.run(nil, "holds", args...)
		if err := p.Wait(); err == nil || p.ProcessState.ExitCode() == refused || r.T.Context().Err() != nil {
			return err == nil
		}
	}
}

// auditHolds checks that the balances and the index in a snapshot follow from its holds. It returns the state of each hold, or nil if
// there is no snapshot now.
func (r *recipes) auditHolds() map[string]string {
	states, surplus := map[string]string{}, map[string]int64{}
	for payer := range holdPayers {
		surplus[fmt.Sprint("available/p", payer)] = -holdFunds
	}
	for item, err := range r.c.List(r.T.Context(), client.ListOptions{Snapshot: true}) {
		if err != nil {
			return nil
		}
		var h struct {
			Payer, Payee, State string
			Amount, Captured    int64
		}
		switch folder, id, _ := strings.Cut(item.Key, "/"); folder {
		case "holds":
			err = json.Unmarshal(item.Value, &h)
			states[id] = h.State
			surplus["available/"+h.Payer] += h.Captured
			surplus["available/"+h.Payee] -= h.Captured
			if h.State == "open" {
				surplus["available/"+h.Payer] += h.Amount
				surplus["held/"+h.Payer] -= h.Amount
				surplus["the index of hold "+id]--
			}
		case "deadlines":
			surplus["the index of hold "+string(item.Value)]++
		default:
			var n int64
			n, err = item.Int()
			surplus[item.Key] += n
		}
		if err != nil {
			r.T.Errorf("%s: %v", item.Key, err)
		}
	}
	for what, n := range surplus {
		if n != 0 {
			r.T.Errorf("%s is off by %d", what, n)
		}
	}
	return states
}
