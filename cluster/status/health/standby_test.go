package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/status/health"
)

func TestStandby(t *testing.T) {
	for name, tt := range map[string]struct {
		standby health.Standby
		state   health.State
		says    string
	}{
		"current":                    {health.Standby{Loaded: true, Age: 3 * time.Second, MaxLag: time.Minute}, health.OK, "ready to take over. Its data is 3 seconds old."},
		"behind":                     {health.Standby{Loaded: true, Age: time.Hour, MaxLag: time.Minute}, health.Warning, "is 60 minutes old"},
		"first load":                 {health.Standby{Keys: 250, KeysToLoad: 1000}, health.Warning, "250 of about 1000 keys are loaded (25 %)"},
		"no size":                    {health.Standby{Keys: 250}, health.Warning, "250 keys are loaded"},
		"age beside another problem": {health.Standby{Loaded: true, Age: 3 * time.Second, MaxLag: time.Minute, Problem: "x"}, health.Warning, "is a standby. Its data is 3 seconds old."},
		"clock a little ahead":       {health.Standby{Loaded: true, Ahead: time.Second, MaxLag: time.Minute}, health.OK, "ready to take over"},
		"clock far ahead":            {health.Standby{Loaded: true, Ahead: time.Hour, MaxLag: time.Minute}, health.Warning, "60 minutes in the future"},
		"partition 0 is promoted":    {health.Standby{Loaded: true, State: standby.Promoted, MaxLag: time.Minute}, health.Warning, "promotion of the standby has begun"},
		"partition 0 is undone":      {health.Standby{Loaded: true, State: standby.Undoing, MaxLag: time.Minute}, health.Warning, "is being given up"},
		"failing":                    {health.Standby{Loaded: true, MaxLag: time.Minute, Problem: "its counts differ"}, health.Warning, "failing: its counts differ."},
	} {
		f := cluster(3)
		f.Standby = tt.standby
		if r := health.Judge(f); r.Summary != "All is well." {
			t.Errorf("%s: the notes of a former standby give %q", name, r.Summary)
		}
		f.Nodes[1].Figures.Standby = true
		if r := health.Judge(f); r.State != tt.state || !strings.Contains(r.Summary+" "+r.Effect, tt.says) {
			t.Errorf("%s: %s: %s %s", name, r.State, r.Summary, r.Effect)
		}
	}
}

// A standby cannot tell whether its source runs, so every warning begins with that case. An undo is advised only where nothing else helps.
func TestStepsOfAStandby(t *testing.T) {
	const suspended = "its source is suspended. If another site has taken over, this standby lacks all writes since then"
	for name, tt := range map[string]struct {
		standby health.Standby
		says    string
		undoes  bool
	}{
		"behind":        {health.Standby{Loaded: true, Age: time.Hour}, "ringkv archive status", false},
		"first load":    {health.Standby{HalfLoaded: true, Problem: "its loader cannot load restore points"}, "needs only the archive", false},
		"clock":         {health.Standby{Loaded: true, Ahead: time.Hour}, "correct the clock", false},
		"loads fail":    {health.Standby{Loaded: true, Problem: "its loader cannot load restore points"}, "fix the error", false},
		"unknown cause": {health.Standby{Loaded: true, Problem: "something new"}, "fix the error", false},
		"no counts":     {health.Standby{Loaded: true, Problem: "it has no space left"}, "fix the error", false},
		"half loaded":   {health.Standby{Loaded: true, Age: time.Hour, HalfLoaded: true}, "ringkv salvage", false},
		"counts differ": {health.Standby{Loaded: true, Problem: "it has 2 keys of 9 bytes, but the source had 1 of 4"}, "archive verify", true},
		"suspended":     {health.Standby{Loaded: true, Problem: suspended}, "ringkv switchover", true},
		"being undone":  {health.Standby{Loaded: true, State: standby.Undoing}, "ringkv salvage", true},
	} {
		f := cluster(3)
		f.Standby = tt.standby
		f.Nodes[1].Figures.Standby = true
		var all string
		for _, p := range health.Judge(f).Problems {
			if first := p.Steps[0].Text; !strings.Contains(first, "lost") || strings.Contains(first, "--undo") {
				t.Errorf("%s: the first step of %s is %q", name, p.Code, first)
			}
			all += fmt.Sprint(p.Steps)
		}
		if !strings.Contains(all, tt.says) || strings.Contains(all, "--undo") != tt.undoes {
			t.Errorf("%s: the steps are %s", name, all)
		}
	}
}

// Two standbys that are promoted with one suspension would both take writes.
func TestSuspendedClusterAdvisesOnlyOnePromotion(t *testing.T) {
	f := cluster(3)
	f.Nodes[1].Figures.Suspended = true
	if first := health.Judge(f).Problems[0].Steps[0].Text; !strings.HasPrefix(first, "If no standby has taken over") {
		t.Errorf("the first step is %q", first)
	}
}
