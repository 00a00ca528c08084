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

func TestStatusCountsDeniedRequests(t *testing.T) {
	h := api.Health{Checks: []api.HealthCheck{{Code: "denied_requests", Summary: "3 in the last minute, 557 in the last hour"}}}
	if got := denialsText(&h); got != "denied requests: 3 in the last minute, 557 in the last hour\n" {
		t.Errorf("got %q", got)
	}
}
