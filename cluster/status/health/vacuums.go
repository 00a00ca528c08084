package health

import (
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
)

// checkVacuums has a line for each vacuum that was not canceled. A failed one is no problem, because it affects no client. Whoever must
// erase data alerts on the age of the last completed one, which also finds a scheduler that does not run.
func checkVacuums(f *Facts) (Check, []Problem) {
	var lines []string
	for _, v := range f.Vacuums {
		if v.State != vacuumstatus.Canceled {
			lines = append(lines, vacuumText(&v))
		}
	}
	return Check{Code: "vacuum", State: OK, Summary: strings.Join(lines, "\n")}, nil
}

func vacuumText(v *vacuumstatus.Vacuum) string {
	format := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	text := "started " + format(v.Started)
	if v.Now {
		text += " with --now"
	}
	switch {
	case v.Standby != nil && v.Standby.Cursor == "":
		text += " before the first restore point was loaded"
	case v.Standby != nil:
		text += " at the restore point of " + format(v.Standby.Time)
	}
	switch {
	case v.State == vacuumstatus.Completed:
		return text + ", completed " + format(v.Ended)
	case v.State == vacuumstatus.Failed:
		return text + ", failed " + format(v.Ended) + " and must be run again. The cause was: " + v.Cause
	case v.WaitLeft() > 0:
		return text + ", waits " + about(v.WaitLeft()) + " more"
	default:
		return text + ", running"
	}
}
