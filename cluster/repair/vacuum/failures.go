package vacuum

import (
	"slices"

	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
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

// addUnnotedFailures completes a record from below feature.VacuumFailures, which has no list of failures.
func (r *record) addUnnotedFailures() {
	for i := range r.Vacuums {
		s := &r.Vacuums[i]
		isNoted := slices.ContainsFunc(r.Failures, func(f vacuumstatus.Failure) bool { return f.Now == s.Now })
		if s.State == vacuumstatus.Failed && !isNoted {
			r.noteFailure(s.failure())
		}
	}
}
