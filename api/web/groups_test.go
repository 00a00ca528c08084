package web_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/browser"
)

// groups: one of 30 consumer groups has no worker, and one has stopped journals.
func groups() scene {
	s := newScene(3, 0, 64)
	list := []api.MonitoredGroup{
		{Positions: markup + "/", LagMs: 2100, MaxLagMs: 60_000, Workers: 1},
		{Positions: "mail/at/", LagMs: 1200, MaxLagMs: 300_000, Workers: 4, Failing: 3, Stopped: 2},
		{Positions: "points/at/", LagMs: 420_000, MaxLagMs: 60_000},
		{PositionsB64: "/wov", LagMs: 900, MaxLagMs: 60_000, Workers: 2},
	}
	for i := range 26 {
		list = append(list, api.MonitoredGroup{Positions: fmt.Sprintf("tenants/%040d/at/", i), LagMs: 3000, MaxLagMs: 3_600_000, Workers: 16})
	}
	summary, effect := "No worker of the consumer group points/at/ has reported for 7 minutes.", "Appends succeed and entries are kept, but their handling is late."
	s.health = object{
		"state": "warning", "summary": summary, "effect": effect, "consumer_groups": list,
		"problems": []object{
			{"code": "group_behind", "state": "warning", "summary": summary, "effect": effect, "steps": []api.HealthStep{
				{Text: "Check that the group's workers run and reach the cluster. Start them if not."},
				{Text: "Find out why journals wait. PREFIX is their folder.", Action: "journal list PREFIX --positions points/at/ --problems"},
				{Text: "If the group is gone, make the cluster forget it.", Action: "journal forget --positions points/at/"},
			}},
			{"code": "group_stopped", "state": "warning", "summary": "The consumer group mail/at/ has stopped at 2 journals."},
		},
		"checks": append(s.checks(nil), object{"code": "consumer_groups", "state": "warning", "summary": "30 monitored, 1 behind, 1 with stopped journals"}),
	}
	return s
}

func consumerGroups(t *testing.T, m *mock, tab *browser.Tab) {
	tab.UntilText("ringkv journal list PREFIX --positions points/at/ --problems")
	tab.UntilText("ringkv journal forget --positions points/at/")
	rows := browser.Eval[[]string](tab, `[...document.querySelectorAll(".groups tbody tr")].map(
		r => [...r.cells].map(c => (c.matches(".warm") ? "!" : "") + c.textContent.replace("\u00a0", " ")).join("|"))`)
	want := []string{"mail/at/|1 s|5 min|4|!3|!2", "points/at/|!7 min|60 s|!none|0|0", markup + "/|2 s|60 s|1|0|0", `\xff\x0a/|1 s|60 s|2|0|0`}
	if len(rows) != 30 || !slices.Equal(rows[:4], want) {
		t.Errorf("rows %q, want 30 that begin with %q", rows, want)
	}
	m.set(func(m *mock) { m.scene = newScene(3, 0, 64) })
	tab.UntilText("All is well.")
	tab.Until("no list of groups", `!document.querySelector(".groups")`)
}
