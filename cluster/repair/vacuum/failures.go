package vacuum

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/routine"
)

// Failures returns the last failure or refusal of each form that no vacuum has made up for, as this node's replica has them.
func (v *Vacuums) Failures() []vacuumstatus.Failure { return v.localRecord().Failures }

// noteFailure replaces an earlier failure of the same form. It reports whether it has changed the record. A refusal may be stored late, so
// a vacuum may have made up for it already.
func (r *record) noteFailure(f vacuumstatus.Failure) bool {
	isCovered := r.find(func(s *stored) bool { return s.State == vacuumstatus.Completed && s.Covers(f.Number, f.Now) }) != nil
	isOutdated := slices.ContainsFunc(r.Failures, func(old vacuumstatus.Failure) bool { return old.Now == f.Now && old.Number > f.Number })
	if isCovered || isOutdated {
		return false
	}
	r.Failures = slices.DeleteFunc(r.Failures, func(old vacuumstatus.Failure) bool { return old.Now == f.Now })
	r.Failures = append(r.Failures, f)
	return true
}

func (s *stored) failure() vacuumstatus.Failure {
	return vacuumstatus.Failure{Number: s.Number, Now: s.Now, Time: s.Ended, Cause: s.Cause}
}

// addUnnotedFailures completes a record that release 0.9.0 has stored, which has no list of failures.
func (r *record) addUnnotedFailures() {
	for i := range r.Vacuums {
		s := &r.Vacuums[i]
		isNoted := slices.ContainsFunc(r.Failures, func(f vacuumstatus.Failure) bool { return f.Now == s.Now })
		if s.State == vacuumstatus.Failed && !isNoted {
			r.noteFailure(s.failure())
		}
	}
}

// refusals are those that this node has yet to store: the last one of each form. The cause of a refusal, such as nodes that are down,
// may also stop the metadata group.
type refusals struct {
	mu     sync.Mutex // guards byForm
	byForm map[bool]vacuumstatus.Failure
}

func (q *refusals) add(f vacuumstatus.Failure) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byForm == nil {
		q.byForm = make(map[bool]vacuumstatus.Failure)
	}
	q.byForm[f.Now] = f
}

func (q *refusals) get(now bool) (vacuumstatus.Failure, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f, ok := q.byForm[now]
	return f, ok
}

// remove leaves a later refusal of the same form.
func (q *refusals) remove(f vacuumstatus.Failure) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byForm[f.Now] == f {
		delete(q.byForm, f.Now)
	}
}

// noteRefusal stores a refusal for health. If that takes long, it leaves the work to keepStoringRefusals.
func (v *Vacuums) noteRefusal(ctx context.Context, now bool, cause error) {
	f := vacuumstatus.Failure{Number: v.localRecord().numberFor(now), Now: now, Refused: true, Time: time.Now().UTC(), Cause: cause.Error()}
	v.cfg.Logger.Warn("a vacuum was refused", "now", now, "err", cause)
	ctx, cancel := context.WithTimeout(ctx, refusalTimeout)
	defer cancel()
	if err := v.storeRefusal(ctx, f); err != nil {
		v.unstored.add(f)
	}
}

func (v *Vacuums) storeRefusal(ctx context.Context, f vacuumstatus.Failure) error {
	return v.change(ctx, func(r *record) bool { return r.noteFailure(f) })
}

func (v *Vacuums) keepStoringRefusals(ctx context.Context) {
	for range routine.Ticks(ctx, tickInterval) {
		for _, now := range []bool{false, true} {
			f, ok := v.unstored.get(now)
			if !ok {
				continue
			}
			attempt, cancel := context.WithTimeout(ctx, storeTimeout)
			if v.storeRefusal(attempt, f) == nil {
				v.unstored.remove(f)
			}
			cancel()
		}
	}
}
