package health_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
)

func TestVacuumsHaveALineEach(t *testing.T) {
	hour := func(h int) time.Time { return time.Date(2026, 3, 7, h, 0, 0, 0, time.UTC) }
	f := cluster(3)
	f.Vacuums = []vacuumstatus.Vacuum{
		{State: vacuumstatus.Completed, Started: hour(2), Ended: hour(3), Standby: &standby.Point{Cursor: "c", Time: hour(1)}},
		{State: vacuumstatus.Canceled, Started: hour(4), Ended: hour(5)},
		{State: vacuumstatus.Failed, Started: hour(6), Ended: hour(7), Now: true, Cause: "n3 is down"},
		{State: vacuumstatus.Running, Started: hour(8), Standby: &standby.Point{}},
	}
	const want = `started 2026-03-07T02:00:00Z at the restore point of 2026-03-07T01:00:00Z, completed 2026-03-07T03:00:00Z
started 2026-03-07T06:00:00Z with --now, failed 2026-03-07T07:00:00Z and must be run again. The cause was: n3 is down
started 2026-03-07T08:00:00Z before the first restore point was loaded, running`
	checks := health.Judge(f).Checks
	if i := slices.IndexFunc(checks, func(c health.Check) bool { return c.Code == "vacuum" }); i < 0 || checks[i].Summary != want {
		t.Errorf("the checks are %+v, want\n%s", checks, want)
	}
}

func TestAdviceCancelsNoVacuumThatRuns(t *testing.T) {
	for state, wantsCancel := range map[vacuumstatus.State]bool{vacuumstatus.Running: false, vacuumstatus.Completed: true} {
		f := cluster(3)
		f.Vacuums = []vacuumstatus.Vacuum{{Number: 1, State: state}}
		f.VacuumFailures = []vacuumstatus.Failure{{Number: 2, Now: true, Refused: true}}
		steps := health.Judge(f).Problems[0].Steps
		cancels := slices.ContainsFunc(steps, func(s health.Step) bool { return s.Action == "vacuum --cancel" })
		if steps[0].Action != "vacuum --now" || cancels != wantsCancel {
			t.Errorf("beside a vacuum that is %v, the steps are %+v", state, steps)
		}
	}
}
