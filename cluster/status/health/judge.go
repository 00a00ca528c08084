package health

import (
	"cmp"
	"slices"
)

// rules are all rules, the most important first. A rule returns no check if the facts are not sufficient. Judge makes a check
// as bad as the worst problem of its rule.
var rules = []func(f *Facts) (Check, []Problem){
	checkLeaders, checkRestore, checkSuspension, checkMetadata, checkAddresses, checkNodes, checkLossy, checkConnections,
	checkPaced, checkReplicas, checkDisks, checkCopySpace, checkFsync, checkSick, checkShortage, checkSaturation, checkThrottling,
	checkBehind, checkStandby, checkWrites, checkIndexes, checkDenials, checkHangUps, checkEquality, checkVitalZones, checkMissingZones,
	checkJobs, checkArchives, checkVacuums, checkConsumers, checkMisfits, checkCertificates, checkVersions, checkPartitions,
}

// Judge applies all rules. The worst problem comes first.
func Judge(f *Facts) Report {
	r := Report{State: OK}
	for _, rule := range rules {
		check, problems := rule(f)
		for i := range problems {
			if problems[i].State.rank() > check.State.rank() {
				check.State = problems[i].State
			}
		}
		if check.Summary != "" {
			r.Checks = append(r.Checks, check)
		}
		r.Problems = append(r.Problems, problems...)
	}
	r.Problems = withoutLoadOnly(f, r.Problems)
	slices.SortStableFunc(r.Problems, func(a, b Problem) int { return cmp.Compare(b.State.rank(), a.State.rank()) })
	if len(r.Problems) > 0 {
		worst := &r.Problems[0]
		r.State, r.Summary, r.Effect = worst.State, worst.Summary, worst.Effect
		if f.isStandby() && f.Standby.Loaded && worst.Code != "standby_behind" { // the dashboard shows little else
			r.Effect = join(r.Effect, "This cluster is a standby. Its data is "+about(f.Standby.Age)+" old.")
		}
		return r
	}
	r.Summary, r.Effect = "All is well.", join(moving(f), tolerance(f), tooFewZones(f))
	if f.isStandby() {
		r.Summary = "This standby is ready to take over."
		r.Effect = join("Its data is "+about(f.Standby.Age)+" old. It serves no keys until it is promoted.", moving(f))
	}
	return r
}
