package health_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/health"
	"github.com/ringkv/ringkv/internal/backup/standby"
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
