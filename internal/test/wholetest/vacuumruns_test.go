//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/seed"
)

const (
	// withVacuums stands among the actions of -only for a run with a vacuumer. It is no action, so it changes no draw of the faults.
	withVacuums = "vacuums"
	// vacuumAction gives a run a vacuumer too.
	vacuumAction = "vacuum"

	countVacuums = "vacuums: "

	vacuumPoll = 500 * time.Millisecond
)

// vacuumer is an operator who vacuums a cluster again and again, whatever faults it has. It has random streams of its own.
type vacuumer struct {
	*trace
	label  string         // begins its events and counts
	client *client.Client // no fault cuts it off
	rng    *rand.Rand
	items  *tracedItems // of the source, if the cluster is a standby
	stop   func()

	hurry       chan struct{} // ends its pause
	requested   atomic.Int64  // how many vacuums it has asked for
	activeUntil atomic.Int64  // a time of the trace. No vacuum has cut a log after it

	mu         sync.Mutex // guards the fields below
	ended      map[[2]uint64]bool
	unsearched []api.Vacuum // completed ones
}

// startVacuumer starts the vacuumer if the shape has one. The workload must have started.
func (w *world) startVacuumer() {
	if !w.shape.vacuums {
		return
	}
	var addrs []string
	for i := range w.maxNodes() {
		addrs = append(addrs, nodeIP(i+1).String()+":8080")
	}
	items := &tracedItems{trace: w.trace, rng: seed.New(w.shape.seed, "traced items"), values: map[string]string{}}
	items.client = w.newClient(w.desk, client.Config{Nodes: addrs, MaxAttempts: 1})
	v := w.newVacuumer("", w.newClient(w.desk, client.Config{Nodes: addrs, MaxAttempts: 3}), items)
	load := w.load
	v.stop = routine.Start(w.t.Context(), func(ctx context.Context) {
		for v.pause(ctx, 8*time.Second) {
			items.churn(ctx)
			if !load.HasUnknownArchive() { // a vacuum spares only the archives that health knows
				v.operate(ctx)
			}
			_ = items.compare(ctx, v.client) // faults may prevent it
		}
	})
	w.vacuumer.Store(v)
}

// startVacuumer starts a vacuumer for the standby if the source has one.
func (s *standbySite) startVacuumer(source *vacuumer) {
	if source == nil {
		return
	}
	v := s.newVacuumer("standby: ", s.operator(), source.items)
	v.stop = routine.Start(s.t.Context(), func(ctx context.Context) {
		for v.pause(ctx, 30*time.Second) {
			v.operate(ctx)
		}
	})
	s.vacuumer.Store(v)
}

func (w *world) newVacuumer(label string, c *client.Client, items *tracedItems) *vacuumer {
	return &vacuumer{
		trace: w.trace, label: label, client: c, rng: seed.New(w.shape.seed, label+"vacuums"), items: items,
		hurry: make(chan struct{}, 1), ended: map[[2]uint64]bool{},
	}
}

// stopVacuumer ends the requests of the vacuumer, if there is one. A vacuum that runs goes on.
func (w *world) stopVacuumer() {
	if v := w.vacuumer.Load(); v != nil {
		v.stop()
	}
}

// pause reports whether ctx goes on.
func (v *vacuumer) pause(ctx context.Context, longest time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-v.hurry:
	case <-time.After(between(v.rng, 0, longest)):
	}
	return ctx.Err() == nil
}

// operate starts a vacuum, and follows it until it ends or waits for stored responses. Sometimes it cancels or abandons it before that.
func (v *vacuumer) operate(ctx context.Context) {
	now, impatient := v.rng.IntN(6) > 0, v.rng.IntN(8) == 0
	end := time.Now().Add(time.Minute)
	if impatient {
		end = time.Now().Add(between(v.rng, 0, 8*time.Second))
	}
	_, err := v.start(ctx, now)
	for err == nil && time.Now().Before(end) && routine.Sleep(ctx, vacuumPoll) {
		if all, err := v.list(ctx); err == nil && !slices.ContainsFunc(all, isAtWork) {
			v.noteIdle(all)
			return
		}
	}
	if impatient && v.rng.IntN(3) > 0 {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		v.event("%scancel the vacuums: %v", v.label, v.client.CancelVacuums(ctx))
	}
}

func isAtWork(x api.Vacuum) bool { return x.State == api.VacuumRunning && x.WaitLeftMs == 0 }

// noteIdle takes a list in which no vacuum is at work. Only a completion that has just happened proves that none cuts a log any more. An
// older result may come from a node that lags, and the members of a failed vacuum continue their tasks for a while.
func (v *vacuumer) noteIdle(all []api.Vacuum) {
	if n := len(all); n > 0 && all[n-1].State == api.VacuumCompleted && all[n-1].Ended.After(time.Now().Add(-2*vacuumPoll)) {
		v.activeUntil.Store(int64(v.now()))
	}
}

func (v *vacuumer) start(ctx context.Context, now bool) (api.Vacuum, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	v.activeUntil.Store(math.MaxInt64)
	started, err := v.client.StartVacuum(ctx, api.VacuumRequest{Now: now})
	v.requested.Add(1)
	v.event("%sstart vacuum %d, now: %t, resumed: %t: %v", v.label, started.Number, now, started.Resumed, err)
	switch {
	case err == nil:
		v.add(v.label+countVacuums+"started", 1)
	case errors.Is(err, client.ErrVacuumRefused):
		_, cause, _ := strings.Cut(err.Error(), "vacuumed now: ")
		v.add(v.label+countVacuums+"refused: "+kindOfCause(cause), 1)
	case errors.Is(err, api.ErrInternal), errors.Is(err, client.ErrInvalid):
		v.fail("%sthe start of a vacuum: %v", v.label, err)
	default:
		v.add(v.label+countVacuums+"starts with another error", 1)
	}
	return started, err
}

// list returns the vacuums, and notes those that have ended.
func (v *vacuumer) list(ctx context.Context) ([]api.Vacuum, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	all, err := v.client.Vacuums(ctx)
	for _, x := range all {
		if x.State == api.VacuumRunning {
			v.line("%svacuum %d: %s; waits %d ms", v.label, x.Number, x.Progress, x.WaitLeftMs)
		} else {
			v.noteEnd(x)
		}
	}
	return all, err
}

func (v *vacuumer) noteEnd(x api.Vacuum) {
	v.mu.Lock()
	defer v.mu.Unlock()
	attempt := [2]uint64{x.Number, uint64(x.Attempt)}
	if v.ended[attempt] {
		return
	}
	v.ended[attempt] = true
	v.event("%svacuum %d is %s after %v. %s", v.label, x.Number, x.State, x.Ended.Sub(x.Started).Round(time.Millisecond), x.Cause)
	result := string(x.State)
	if x.State == api.VacuumFailed {
		result += ": " + kindOfCause(x.Cause)
	}
	if x.State == api.VacuumCompleted {
		v.unsearched = append(v.unsearched, x)
		if !x.Now {
			result += " without --now"
		}
	}
	v.add(v.label+countVacuums+result, 1)
}

// detailsOfCause matches the names, numbers and advice in which causes of one kind differ.
var detailsOfCause = regexp.MustCompile(`^n\d+ |\d[\dhms.]* ?| ?[;:(].*|/\S*/`)

func kindOfCause(cause string) string { return detailsOfCause.ReplaceAllString(cause, "") }

// vacuumWhole has the vacuumer start a vacuum in a whole cluster. It returns in the midst of that, so that the next faults meet all steps.
func (w *world) vacuumWhole() bool {
	lead := between(w.rng, 0, 8*time.Second) // drawn first, because the number of draws in makeWhole depends on the order of goroutines
	v := w.vacuumer.Load()
	if v == nil || w.ruined || !w.makeWhole() {
		return false
	}
	before := v.requested.Load()
	routine.Signal(v.hurry)
	for end := time.Now().Add(15 * time.Second); v.requested.Load() == before && time.Now().Before(end) && !w.failed(); {
		w.pass(100 * time.Millisecond)
	}
	w.pass(lead)
	return true
}

// vacuumAtLast requires that a vacuum of the whole cluster succeeds, and that the traced keys are right after it. The workload must have
// stopped, and its archiver must run.
func (w *world) vacuumAtLast() {
	v := w.vacuumer.Load()
	if v == nil {
		return
	}
	v.items.churn(w.t.Context())
	w.pass(recordsLast)
	recordsGone := time.Now()
	var done api.Vacuum
	err := w.await(func() (err error) {
		done, err = w.vacuumOnce(v)
		if err != nil && w.flipped == nil && !strings.Contains(err.Error(), "the archive default is") && !w.hasFilesSetAside() {
			w.fail("a vacuum of a whole cluster: %v", err)
		}
		if w.hasFilesSetAside() && w.flipped == nil {
			return nil
		}
		return err
	})
	switch {
	case done.State == api.VacuumCompleted:
		w.searchFiles(v, done, recordsGone)
	case w.hasFilesSetAside():
		w.add(countVacuums+"runs that end with files in replaced/ or damaged/", 1)
	case !w.failed():
		w.fail("no vacuum of a whole cluster succeeds: %v", err)
	}
	if err := w.await(func() error { return v.items.compare(w.t.Context(), v.client) }); err != nil {
		w.fail("list the traced keys: %v", err)
	}
}

// recordsLast is how long a whole cluster may keep the records of a transaction that has finished.
const recordsLast = 5 * time.Second

// abandonedViewLasts is how long a node keeps the view of a snapshot or a total if a fault has cost it the message that closes the view.
const abandonedViewLasts = 150 * time.Second

// vacuumOnce starts a vacuum, and waits for its end.
func (w *world) vacuumOnce(v *vacuumer) (api.Vacuum, error) {
	if w.load.HasUnknownArchive() {
		return api.Vacuum{}, errors.New("the archive default is not known yet")
	}
	started, err := v.start(w.t.Context(), true)
	if err != nil {
		return api.Vacuum{}, err
	}
	last, viewsClosed := started, time.Now().Add(abandonedViewLasts)
	waitedForView := false // the view may end just before the bound, so the last progress does not tell
	hasEnded := func() error {
		all, err := v.list(w.t.Context())
		for _, x := range all {
			if x.Number == started.Number || x.Covers(&started) {
				last = x
			}
		}
		waitedForView = waitedForView || strings.Contains(last.Progress, "a snapshot listing")
		if last.State == api.VacuumRunning {
			return errors.Join(fmt.Errorf("it still runs: %s", last.Progress), err)
		}
		return nil
	}
	err = w.await(hasEnded)
	if err != nil && waitedForView {
		w.add(countVacuums+"waits for an abandoned view", 1)
		err = w.awaitUntil(viewsClosed.Add(bound), hasEnded)
	}
	if err == nil && last.State != api.VacuumCompleted {
		err = fmt.Errorf("it is %s: %s", last.State, last.Cause)
	}
	return last, err
}
