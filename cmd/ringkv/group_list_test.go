package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

func TestGroupListShowsReportsIfTheTokenMay(t *testing.T) {
	cluster := clienttest.New(1)
	defer cluster.Close()
	node := cluster.Nodes[0]
	groups := api.GroupList{Groups: []api.ConsumerGroup{
		{Positions: "new/", Journals: "j/", Effects: []string{""}, ID: "1", State: "starting"},
		{Positions: "\xff/", Journals: "j/", Effects: []string{"sum/"}, ID: "2", State: "active"},
	}}
	health := api.Health{ConsumerGroups: []api.MonitoredGroup{{PositionsB64: "/y8=", LagMs: 61_400, Workers: 3, Stopped: 2}}}
	for _, c := range []struct {
		refusal    error
		line, want string
	}{
		{nil, "group list", `STATE WORKERS LAG STOPPED new/ j/ "" starting - - - `},
		{nil, "group list", "j/ sum/ active 3 1m1s 2"},
		{nil, "group list --json", `"reports":`},
		{api.ErrForbidden, "group list", `STATE new/ j/ "" starting `},
		{api.ErrInternal, "group list", "the reports are not shown"},
	} {
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.URL.Path == api.PathGroups:
				_ = json.NewEncoder(w).Encode(groups)
			case r.URL.Path != api.PathProblems:
				return false
			case c.refusal != nil:
				clienttest.WriteProblem(w, r, c.refusal)
			default:
				_ = json.NewEncoder(w).Encode(health)
			}
			return true
		})
		code, out := runAt(node, c.line)
		noted := strings.Contains(out, "not shown")
		if code != 0 || !strings.Contains(strings.Join(strings.Fields(out), " "), c.want) || noted != errors.Is(c.refusal, api.ErrInternal) {
			t.Errorf("%s with %v: exit code %d, %q, want %q", c.line, c.refusal, code, out, c.want)
		}
	}
}
