package health_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/status/health"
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

// Every partition has three complete replicas, but the loss of one node would stop a group.
func TestOneNodeCouldStopAGroup(t *testing.T) {
	const (
		metadata  = "few_replicas: The metadata group has fewer than 3 replicas."
		partition = "few_replicas: The loss of one node would stop 1 of 8 partitions."
	)
	for name, c := range map[string]struct {
		change func(f *health.Facts)
		want   string
	}{
		"the metadata group has two voters": {func(f *health.Facts) { f.Metadata.Voters = []int{0, 1} }, metadata},
		"one of its voters is behind":       {func(f *health.Facts) { f.Metadata.Behind = []int{2} }, metadata},
		"one of its voters is dead and removed": {func(f *health.Facts) {
			f.Metadata.Voters = []int{0, 1, 3}
			stop(f, 3)
			f.Nodes[3].Draining, f.Nodes[3].Removing = true, true
		}, metadata},
		"one of its voters is drained and stopped": {func(f *health.Facts) {
			f.Metadata.Voters = []int{0, 1, 3}
			stop(f, 3)
			f.Nodes[3].Draining = true
		}, "node_down: n4 is down. All keys are available and no data is lost."},
		"a fourth voter is dead and removed": {func(f *health.Facts) {
			f.Partitions[0].Voters = []int{0, 1, 2, 3}
			stop(f, 3)
			f.Nodes[3].Draining, f.Nodes[3].Removing = true, true
		}, partition},
		"a fourth voter has left": {func(f *health.Facts) { f.Partitions[0].Left = 1 }, partition},
		"a fourth voter runs":     {func(f *health.Facts) { f.Partitions[0].Voters = []int{0, 1, 2, 3} }, ""},
	} {
		f := inZones("----", 0, 1, 2)
		c.change(f)
		var got []string
		for _, p := range health.Judge(f).Problems {
			got = append(got, p.Code+": "+p.Summary)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
