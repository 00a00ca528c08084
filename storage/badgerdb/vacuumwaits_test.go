package badgerdb

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/storage/engine"
)

// waitingVacuum is a Vacuum in another goroutine. It must run in virtual time.
type waitingVacuum struct {
	last   atomic.Pointer[VacuumProgress]
	result chan error
	cancel context.CancelCauseFunc
}

// startVacuum returns after a minute, in which the Vacuum must have reported that it waits.
func (v *vacuumTest) startVacuum(want VacuumProgress) *waitingVacuum {
	v.t.Helper()
	ctx, cancel := context.WithCancelCause(v.t.Context())
	w := &waitingVacuum{result: make(chan error, 1), cancel: cancel}
	go func() { w.result <- v.Vacuum(ctx, func(p VacuumProgress) { w.last.Store(&p) }) }()
	select {
	case err := <-w.result:
		v.t.Fatalf("Vacuum returns %v, want it to report %+v", err, want)
	case <-time.After(time.Minute):
	}
	if got := *w.last.Load(); got != want {
		v.t.Errorf("Vacuum reports %+v, want %+v", got, want)
	}
	return w
}

// wait returns the result. It cancels a Vacuum that does not end.
func (w *waitingVacuum) wait() error {
	timer := time.AfterFunc(time.Minute, func() { w.cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	return <-w.result
}

func TestVacuumWaitsForOlderViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVacuumTest(t)
		v.fill()
		first, before := v.view(), maps.Clone(v.want)
		old := first.Background()
		first.Close()
		v.changeEvery(2, true)
		v.begin()
		current := v.View() // it sees nothing that is to be erased
		defer current.Close()

		w := v.startVacuum(VacuumProgress{WaitsForViews: true})
		w.cancel(errInjected)
		if err := w.wait(); !errors.Is(err, errInjected) {
			t.Errorf("the canceled Vacuum returns %v", err)
		}
		w = v.startVacuum(VacuumProgress{WaitsForViews: true})
		v.expectKeys(old, before)
		old.Close()
		must(t, w.wait())
		v.expectErased()
	})
}

// A scan of a current view holds tables, which have the deleted values too.
func TestVacuumWaitsForScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVacuumTest(t)
		v.fill()
		var w *waitingVacuum
		v.duringScan(func() { w = v.startVacuum(VacuumProgress{Percent: 100, WaitsForFiles: true}) })
		must(t, w.wait())
		v.expectErased()
	})
}

func (v *vacuumTest) duringScan(fn func()) {
	view := v.View()
	defer view.Close()
	must(v.t, view.Scan(nil, nil, true, func(_, _ []byte) (bool, error) {
		fn()
		return false, nil
	}))
}

// A failed engine keeps the tables that it could not install, so there may be no end to the wait for files.
func TestVacuumEndsWhenTheEngineFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVacuumTest(t)
		v.fill()
		v.duringScan(func() {
			w := v.startVacuum(VacuumProgress{Percent: 100, WaitsForFiles: true})
			_ = v.tree.fail(errInjected)
			if err := w.wait(); !errors.Is(err, engine.ErrFailed) {
				t.Errorf("Vacuum returns %v", err)
			}
		})
	})
}
