package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

// vacuumingNode answers a start with started, and each later request with the next of lists. It repeats the last one.
func vacuumingNode(t *testing.T, started api.Vacuum, lists ...[]api.Vacuum) *clienttest.Node {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	var asked atomic.Int64
	cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.URL.Path != api.PathVacuum:
			return false
		case r.Method == http.MethodPost:
			_ = json.NewEncoder(w).Encode(started)
		case r.Method == http.MethodDelete:
			w.WriteHeader(http.StatusNoContent)
		default:
			_ = json.NewEncoder(w).Encode(api.VacuumList{Vacuums: lists[min(int(asked.Add(1)), len(lists))-1]})
		}
		return true
	})
	return cluster.Nodes[0]
}

func TestVacuumCommand(t *testing.T) {
	vacuum := func(number uint64, state api.VacuumState, edits ...func(*api.Vacuum)) api.Vacuum {
		v := api.Vacuum{Number: number, Attempt: 1, State: state, Started: time.Date(2026, 3, int(number), 2, 0, 0, 999e6, time.UTC)}
		for _, edit := range edits {
			edit(&v)
		}
		return v
	}
	now := func(v *api.Vacuum) { v.Now = true }
	resumed := func(v *api.Vacuum) { v.Resumed, v.Attempt = true, 2 }
	down := func(v *api.Vacuum) { v.Cause = "n2 is down; start it" }
	waits := func(v *api.Vacuum) { v.WaitLeftMs = (23*time.Hour + 59*time.Minute).Milliseconds() }
	standby := func(v *api.Vacuum) { v.Standby = true }
	loaded := func(v *api.Vacuum) { v.RestorePoint = &api.StandbyPoint{Cursor: "c7", Time: v.Started.Add(-time.Hour)} }
	const running, completed = api.VacuumRunning, api.VacuumCompleted
	const erased = "erased what was deleted, overwritten or expired before 2026-03-02T02:00:00Z\n"
	for _, test := range []struct {
		name, line string
		started    api.Vacuum
		lists      [][]api.Vacuum
		code       int
		want       string
	}{
		{"completed", "vacuum", vacuum(2, running), [][]api.Vacuum{{vacuum(2, completed)}}, 0, erased},
		{"now", "vacuum --now", vacuum(2, running, now), [][]api.Vacuum{{vacuum(2, completed, now)}}, 0, erased + "with --now, deleted values"},
		{"no wait", "vacuum --no-wait", vacuum(2, running), nil, 0, "the vacuum that started at 2026-03-02T02:00:00Z is running\n"},
		{"resumed", "vacuum --no-wait", vacuum(2, running, resumed), nil, 0, "later deletes need another one"},
		{"resumed and completed", "vacuum", vacuum(2, running, resumed), [][]api.Vacuum{{vacuum(2, completed)}}, 0,
			erased + "this vacuum had started before the command"},
		{"failed", "vacuum", vacuum(2, running), [][]api.Vacuum{{vacuum(2, api.VacuumFailed, down)}}, 1, "n2 is down; start it. Run the"},
		{"canceled", "vacuum", vacuum(2, running), [][]api.Vacuum{{vacuum(2, api.VacuumCanceled)}}, 1, "was canceled"},
		{"time left", "vacuum", vacuum(2, running), [][]api.Vacuum{
			{vacuum(2, running, waits)}, {vacuum(2, running, waits)}, {vacuum(2, completed)},
		}, 0, "expire: 24 hours left"},
		{"an earlier vacuum is not enough", "vacuum", vacuum(2, running),
			[][]api.Vacuum{{vacuum(1, completed)}, {vacuum(2, completed)}}, 0, erased},
		{"a later one with --now is not enough", "vacuum", vacuum(2, running),
			[][]api.Vacuum{{vacuum(2, running), vacuum(3, completed, now)}, {vacuum(2, completed)}}, 0, erased},
		{"a later one is enough", "vacuum --now", vacuum(1, running, now), [][]api.Vacuum{{vacuum(2, completed)}}, 0, erased},
		{"a lagging node knows only the failed attempt", "vacuum", vacuum(2, running, resumed),
			[][]api.Vacuum{{vacuum(2, api.VacuumFailed, down)}, {vacuum(2, completed)}}, 0, erased},
		{"standby", "vacuum", vacuum(2, running), [][]api.Vacuum{{vacuum(2, completed, standby, loaded)}}, 0,
			"had deleted before 2026-03-02T01:00:00Z\nthe loaded restore point was c7\n"},
		{"empty standby", "vacuum", vacuum(2, running), [][]api.Vacuum{{vacuum(2, completed, standby)}}, 0, "no deletion of its source"},
		{"cancel", "vacuum --cancel", api.Vacuum{}, [][]api.Vacuum{{vacuum(2, running)}}, 0, "canceled the vacuum that started at 2026-03-02"},
		{"cancel nothing", "vacuum --cancel", api.Vacuum{}, [][]api.Vacuum{{vacuum(2, completed)}}, 0, "no vacuum is running"},
		{"fresh", "vacuum --fresh", vacuum(2, running), [][]api.Vacuum{{vacuum(2, completed)}}, 0, erased},
		{"fresh without a wait", "vacuum --fresh --no-wait", api.Vacuum{}, nil, 2, "--fresh waits"},
		{"cancel and start", "vacuum --cancel --now", api.Vacuum{}, nil, 2, "--cancel starts nothing"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			if code, out := runAt(vacuumingNode(t, test.started, test.lists...), test.line); code != test.code || !strings.Contains(out, test.want) {
				t.Errorf("exit code %d, want %d with %q:\n%s", code, test.code, test.want, out)
			}
		})
	}
}

// A scheduler finds the vacuum of last week unfinished. The deletes since then need another one.
func TestFreshVacuumFollowsAResumedOne(t *testing.T) {
	cluster := clienttest.New(1)
	defer cluster.Close()
	var starts atomic.Uint64
	cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != api.PathVacuum {
			return false
		}
		if r.Method == http.MethodPost {
			starts.Add(1)
		}
		n := starts.Load()
		v := api.Vacuum{Number: n, Attempt: 1, State: api.VacuumCompleted, Started: time.Date(2026, 3, 7*int(n), 2, 0, 0, 0, time.UTC)}
		if r.Method == http.MethodPost {
			v.State, v.Resumed = api.VacuumRunning, n == 1
			_ = json.NewEncoder(w).Encode(v)
		} else {
			_ = json.NewEncoder(w).Encode(api.VacuumList{Vacuums: []api.Vacuum{v}})
		}
		return true
	})
	code, out := runAt(cluster.Nodes[0], "vacuum --fresh")
	if code != 0 || starts.Load() != 2 || !strings.HasSuffix(out, "expired before 2026-03-14T02:00:00Z\n") {
		t.Errorf("exit code %d after %d starts:\n%s", code, starts.Load(), out)
	}
}
