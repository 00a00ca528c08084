package health

import (
	"cmp"
	"slices"
)

// rules are all rules, the most important first. A rule returns no check if the facts are not sufficient.
var rules = []func(f *Facts) (Check, []Problem){
	checkLeaders, checkRestore, checkMetadata, checkNodes, checkLossy, checkReplicas, checkDisks, checkFsync, checkSick,
	checkWrites, checkEquality, checkCertificates, checkVersions,
}

// Judge applies all rules. The worst problem comes first.
func Judge(f *Facts) Report {
	r := Report{State: OK}
	for _, rule := range rules {
		check, problems := rule(f)
		if check.Summary != "" {
			r.Checks = append(r.Checks, check)
		}
		r.Problems = append(r.Problems, problems...)
	}
	slices.SortStableFunc(r.Problems, func(a, b Problem) int { return cmp.Compare(b.State.rank(), a.State.rank()) })
	if len(r.Problems) > 0 {
		worst := &r.Problems[0]
		r.State, r.Summary, r.Effect = worst.State, worst.Summary, worst.Effect
		return r
	}
	r.Summary, r.Effect = "All is well.", wellEffect(f)
	return r
}

// wellEffect says what moves, and what may fail without an effect.
func wellEffect(f *Facts) string {
	return join(moving(f), tolerance(f))
}
