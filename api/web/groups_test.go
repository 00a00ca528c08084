package web_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/browser"
)

// groups: of 31 consumer groups, one has no worker, one has stopped journals, and one is being rolled back and has no report.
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
	s.groups = []api.ConsumerGroup{
		{Positions: markup + "/", Journals: markup + "j/", Effects: []string{markup}, ID: "1", State: "active"},
		{Positions: "mail/at/", Journals: "orders/", Effects: []string{}, ID: "2", State: "active"},
		{Positions: "points/at/", Journals: "ledger/", State: "active"},
		{Positions: "stock/at/", Journals: "orders/", Effects: []string{"stock/n/", "\xfe"}, ID: "3", State: "rolling_back"},
		{Positions: "\xff\n/", Journals: "\xfd/", Effects: []string{"sum"}, ID: "4", State: "active"},
	}
	summary, effect := "No worker of the consumer group points/at/ has reported for 7 minutes.", "Appends succeed and entries are kept, but their handling is late."
	s.health = object{
		"state": "warning", "summary": summary, "effect": effect, "consumer_groups": list,
		"problems": []object{
			{"code": "group_behind", "state": "warning", "summary": summary, "effect": effect, "steps": []api.HealthStep{
				{Text: "Check that the group's workers run and reach the cluster. Start them if not."},
				{Text: "Find out why journals wait. PREFIX is their folder.", Action: "journal list PREFIX --positions points/at/ --problems"},
				{Text: "If a group will never run again, delete it.", Action: "group delete points/at/"},
			}},
			{"code": "group_stopped", "state": "warning", "summary": "The consumer group mail/at/ has stopped at 2 journals."},
		},
		"checks": append(s.checks(nil), object{"code": "consumer_groups", "state": "warning", "summary": "30 monitored, 1 behind, 1 with stopped journals"}),
	}
	return s
}

func (s *scene) listGroups(w http.ResponseWriter) {
	if s.noMajority {
		refuse(w, http.StatusServiceUnavailable, "unavailable", "the partition has no majority")
		return
	}
	answer(w, api.GroupList{Groups: append([]api.ConsumerGroup{}, s.groups...)})
}

// groupRows returns the cells of each group, with "!" before those that stand out.
func groupRows(tab *browser.Tab) []string {
	return browser.Eval[[]string](tab, `[...document.querySelectorAll(".groups tbody tr")].map(
		r => [...r.cells].map(c => (c.matches(".warm") ? "!" : "") + c.textContent.replace("\u00a0", " ")).join("|"))`)
}

func consumerGroups(t *testing.T, m *mock, tab *browser.Tab) {
	tab.UntilText("ringkv journal list PREFIX --positions points/at/ --problems")
	tab.UntilText("ringkv group delete points/at/")
	tab.UntilText("rolling back")
	want := []string{
		"mail/at/|orders/|none|active|1 s|5 min|4|!3|!2",
		"points/at/|ledger/|unknown|not adopted|!7 min|60 s|!none|0|0",
		`stock/at/|orders/|stock/n/\xfe|!rolling back|–|–|–|–|–`,
		markup + "/|" + markup + "j/|" + markup + "|active|2 s|60 s|1|0|0",
		`\xff\x0a/|\xfd/|sum|active|1 s|60 s|2|0|0`,
	}
	if rows := groupRows(tab); len(rows) != 31 || !slices.Equal(rows[:len(want)], want) {
		t.Errorf("rows %q, want 31 that begin with %q", rows, want)
	}
	m.set(func(m *mock) { m.scene.noMajority = true })
	tab.Until("only the reports", `document.querySelectorAll(".groups tbody tr").length === 30`)
	if got := groupRows(tab)[0]; got != "mail/at/|–|–|–|1 s|5 min|4|!3|!2" {
		t.Errorf("without the definitions the first row is %q", got)
	}
	m.set(func(m *mock) { m.scene = newScene(3, 0, 64) })
	tab.UntilText("All is well.")
	tab.Until("no list of groups", `!document.querySelector(".groups")`)
}

func protectedKeys(t *testing.T, m *mock, tab *browser.Tab) {
	for _, c := range []struct{ key, kind, text string }{
		{"trimmed{7}", keyformat.JournalID("4f").CounterType(), "change a counter."},
		{"position", keyformat.TypePosition, "change a group’s key."},
		{"ended", keyformat.TypeGroup, "change a group’s key."},
	} {
		m.keys.mu.Lock()
		m.keys.put(c.key, mockItem{value: "1", kind: c.kind})
		m.keys.mu.Unlock()
		browser.Eval[string](tab, fmt.Sprintf(`location.hash = "keys?key=" + encodeURIComponent(%q)`, c.key))
		tab.UntilText(c.kind)
		tab.UntilText(c.text)
		if page := browser.Eval[string](tab, `document.querySelector(".value").textContent`); strings.Contains(page, "Change…") || strings.Contains(page, "Delete…") {
			t.Errorf("%s: the page offers a change: %s", c.key, page)
		}
	}
}
