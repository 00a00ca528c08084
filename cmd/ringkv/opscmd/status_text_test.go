package opscmd

import (
	"testing"

	"github.com/ringkv/ringkv/api"
)

func TestStatusNamesVersions(t *testing.T) {
	nodes := []api.Node{{Name: "n1", Build: "0.4.0"}, {Name: "n2", Build: "0.4.0"}, {Name: "n3", Build: "0.3.0"}}
	if same, mixed := versionText(nodes[:2]), versionText(nodes); same != "version 0.4.0\n" || mixed != "version 0.3.0 on n3\nversion 0.4.0 on n1, n2\n" {
		t.Errorf("%q, %q", same, mixed)
	}
}

func TestStatusCountsConsumerGroups(t *testing.T) {
	h := api.Health{Checks: []api.HealthCheck{{Code: "nodes", Summary: "3 of 3 answer"}}}
	if got := groupsText(&h); got != "" {
		t.Errorf("without groups: %q", got)
	}
	h.Checks = append(h.Checks, api.HealthCheck{Code: "consumer_groups", Summary: "256 monitored, 256 behind, 256 with stopped journals"})
	if got := groupsText(&h); got != "consumer groups: 256 monitored, 256 behind, 256 with stopped journals\n" {
		t.Errorf("with groups: %q", got)
	}
}

func TestStatusShowsIndexes(t *testing.T) {
	h := api.Health{Checks: []api.HealthCheck{{Code: "indexes", Summary: "1 of 2 ready"}}}
	all := []api.IndexStatus{
		{Index: api.Index{Name: "due"}, Bytes: 500, Misfits: 1000},
		{Index: api.Index{Name: "new"}, Building: map[string]int{"n3": 7, "n1": 40}},
	}
	const want = "index due: ready; 500 bytes; misfits: 1000+\nindex new: building: n1 40%, n3 7%; 0 bytes; misfits: 0\n"
	if listed, counted := indexesText(&h, all), indexesText(&h, nil); listed != want || counted != "indexes: 1 of 2 ready\n" {
		t.Errorf("listed: %q; not listed: %q", listed, counted)
	}
	if got := indexesText(&api.Health{}, nil); got != "" {
		t.Errorf("without indexes: %q", got)
	}
}

func TestStatusCountsDeniedRequests(t *testing.T) {
	h := api.Health{Checks: []api.HealthCheck{{Code: "denied_requests", Summary: "3 in the last minute, 557 in the last hour"}}}
	if got := denialsText(&h); got != "denied requests: 3 in the last minute, 557 in the last hour\n" {
		t.Errorf("got %q", got)
	}
}
