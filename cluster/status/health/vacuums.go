package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
)

// checkVacuums has a line for each vacuum that was not canceled. It warns from a failure or a refusal until a vacuum has made up for it.
func checkVacuums(f *Facts) (Check, []Problem) {
	var lines []string
	for _, v := range f.Vacuums {
		if v.State != vacuumstatus.Canceled {
			lines = append(lines, vacuumText(&v))
		}
	}
	var problems []Problem
	for _, failure := range f.VacuumFailures {
		if failure.Refused {
			lines = append(lines, "refused "+vacuumTime(failure.Time)+withNow(failure.Now))
		}
		problems = append(problems, vacuumFailed(f, &failure))
	}
	return Check{Code: "vacuum", State: OK, Summary: strings.Join(lines, "\n")}, problems
}

func vacuumFailed(f *Facts, failure *vacuumstatus.Failure) Problem {
	what, command := "has failed", "vacuum"
	if failure.Refused {
		what = "was refused"
	}
	if failure.Now {
		command += " --now"
	}
	p := Problem{
		Code: "vacuum_failed", State: Warning, Since: failure.Time,
		Summary: fmt.Sprintf("A vacuum%s %s.", withNow(failure.Now), what),
		Effect:  "Clients are not affected. Deleted data may still be in the files of the nodes.",
		Steps:   []Step{{Text: "The cause was: " + failure.Cause + ". When that is resolved, run the vacuum again.", Action: command}},
	}
	runs := func(v vacuumstatus.Vacuum) bool { return v.State == vacuumstatus.Running }
	runsAgain := func(v vacuumstatus.Vacuum) bool { return runs(v) && v.Covers(failure.Number, failure.Now) }
	switch {
	case slices.ContainsFunc(f.Vacuums, runsAgain):
		p.Steps = []Step{{Text: "Wait for the vacuum that is running now. The warning ends when it is complete."}}
	case !slices.ContainsFunc(f.Vacuums, runs): // otherwise --cancel would end an erasure that has not failed
		p.Steps = append(p.Steps, Step{Text: "If no deleted data needs to be erased, cancel all vacuums.", Action: "vacuum --cancel"})
	}
	return p
}

func vacuumTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func withNow(now bool) string {
	if now {
		return " with --now"
	}
	return ""
}

func vacuumText(v *vacuumstatus.Vacuum) string {
	text := "started " + vacuumTime(v.Started) + withNow(v.Now)
	switch {
	case v.Standby != nil && v.Standby.Cursor == "":
		text += " before the first restore point was loaded"
	case v.Standby != nil:
		text += " at the restore point of " + vacuumTime(v.Standby.Time)
	}
	switch {
	case v.State == vacuumstatus.Completed:
		return text + ", completed " + vacuumTime(v.Ended)
	case v.State == vacuumstatus.Failed:
		return text + ", failed " + vacuumTime(v.Ended) + " and must be run again. The cause was: " + v.Cause
	case v.WaitLeft() > 0:
		return text + ", waits " + about(v.WaitLeft()) + " more"
	default:
		return text + ", running"
	}
}
