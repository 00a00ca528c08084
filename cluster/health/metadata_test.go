package health_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/health"
)

// Two voters of the metadata group are down, and no partition has both.
func TestMetadataWithoutMajorityIsAnOutage(t *testing.T) {
	f := cluster(6)
	f.Metadata = health.Partition{Leader: -1, Voters: []int{0, 1, 3}}
	stop(f, 0)
	if r := health.Judge(f); r.State != health.Warning {
		t.Errorf("with two of three voters: %+v", r)
	}
	stop(f, 3)
	r := health.Judge(f)
	if r.State != health.Outage || len(r.Problems) != 2 {
		t.Fatalf("%+v", r)
	}
	lost, down := r.Problems[0], r.Problems[1]
	if lost.Code != "no_metadata_quorum" || lost.Summary != "The metadata group has no majority." || !lost.Since.Equal(f.Nodes[0].LastSeen) {
		t.Errorf("%+v", lost)
	}
	if !strings.HasPrefix(lost.Effect, "Its voters n1 and n4 are down. Nodes can't be added") || lost.Steps[0].Text != "Start n1 or n4." {
		t.Errorf("%+v", lost)
	}
	// Neither works without the metadata group.
	if slices.ContainsFunc(down.Steps, func(s health.Step) bool { return s.Action != "" }) || strings.Contains(down.Effect, "replace them") {
		t.Errorf("it offers to remove or to replace nodes: %+v", down)
	}
	if got, want := health.Unavailable(f), "Nodes can't be added, drained or removed, because n1 and n4 are down. Start n1 or n4. "; !strings.HasPrefix(got, want) {
		t.Errorf("clients are told: %s", got)
	}
}
