package health_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/status/health"
)

// inZones returns a node for each letter, which is its zone; "-" is none. All groups have these voters, and belong there.
func inZones(letters string, voters ...int) *health.Facts {
	f := cluster(len(letters))
	f.Replicas = len(voters)
	for i, zone := range letters {
		f.Nodes[i].Zone = strings.Trim(string(zone), "-")
	}
	f.Metadata = health.Partition{Leader: voters[0], Voters: voters, Target: voters}
	for i := range f.Partitions {
		f.Partitions[i] = f.Metadata
	}
	return f
}

func TestZones(t *testing.T) {
	const (
		all     = "vital_zone: 9 raft groups depend on zone a. The loss of zone a would stop 8 of 8 partitions and the metadata group. "
		copying = "Their replicas are still being copied. Don't stop nodes in zone a until the replicas have arrived."
		one     = "vital_zone: 1 raft group depends on zone a. The loss of zone a would stop 1 of 8 partitions. " + copying
		safe    = "Every partition has 3 replicas in several zones. A whole zone can fail and all keys stay available."
		anyNode = "Every partition has 3 replicas. Any one node can fail and all keys stay available."
		takes   = " would make keys unavailable: surviving that takes 3 zones and 3 replicas."
	)
	for _, tt := range []struct {
		name   string
		facts  *health.Facts
		change func(f *health.Facts)
		want   string // the problems, those about zones with their sentences; without any, the effect
	}{
		{"three zones", inZones("abcabc", 0, 1, 2), nil, safe},
		{"no zones", inZones("---", 0, 1, 2), nil, anyNode},
		{"one zone", inZones("aaa", 0, 1, 2), nil, anyNode + " The loss of zone a" + takes},
		{"two zones", inZones("abb", 0, 1, 2), nil, anyNode + " The loss of zone b" + takes},
		{
			"two replicas", inZones("abc", 0, 1), nil,
			"Every partition has 2 replicas. If any one node fails, some keys are unavailable. The loss of zone a or b" + takes,
		},
		{"a node is down", inZones("abcabc", 0, 1, 2), func(f *health.Facts) { stop(f, 2) }, "node_down"},
		{"no majority", inZones("abcabc", 0, 1, 3), func(f *health.Facts) { stop(f, 0, 3) }, "no_quorum no_metadata_quorum node_down"},
		{"a voter of the metadata group lacks writes", inZones("abc", 0, 1, 2), func(f *health.Facts) { f.Metadata.Behind = []int{2} }, "few_replicas"},
		{
			"replicas are copied", inZones("abcabc", 0, 1, 2),
			func(f *health.Facts) {
				f.Partitions[0].Voters, f.Partitions[1].Voters, f.Partitions[2].Voters = []int{0, 1, 3}, []int{0, 1, 4}, []int{0, 1, 4}
				f.SecondsLeft = 130
			},
			"vital_zone: 3 raft groups depend on zone a or b. The loss of zone a would stop 1 of 8 partitions. " +
				"The loss of zone b would stop 2 of 8 partitions. Their replicas are still being copied, about 2 minutes left. " +
				"Don't stop nodes in zone a or b until the replicas have arrived.",
		},
		{
			"a copy waits for space", inZones("abcabc", 0, 1, 2),
			func(f *health.Facts) { f.Partitions[0].Voters, f.Nodes[2].LacksForCopies = []int{0, 1, 3}, 1e6 },
			"disk_space " + strings.Replace(one, "are still being copied", "wait for disk space on n3", 1),
		},
		{
			"a copy waits for a dead node", inZones("abcc", 0, 1, 3),
			func(f *health.Facts) {
				stop(f, 2, 3)
				f.Nodes[2].Draining, f.Nodes[2].Removing, f.Partitions[0].Voters = true, true, []int{0, 1, 2}
			},
			"node_down vital_zone: 1 raft group depends on zone a or b. The loss of zone a would stop at least 1 of 8 partitions. " +
				"The loss of zone b would stop at least 1 of 8 partitions. Their replicas wait for n4, which is down. Start n4, or another node in zone c.",
		},
		{
			"zones are being introduced", inZones("abca-", 0, 1, 3), func(f *health.Facts) { f.ZonesPending = true },
			"missing_zone: n5 has no zone, but other nodes have one. Replicas are spread over the zones only when every node has one. Until then, " +
				"the loss of a zone may make keys unavailable. Restart n5 with --zone (RINGKV_ZONE). A node needs it at every start.",
		},
		{
			"only the metadata group", inZones("abcabc", 0, 1, 2), func(f *health.Facts) { f.Metadata.Voters = []int{0, 1, 3} },
			"vital_zone: 1 raft group depends on zone a. The loss of zone a would stop the metadata group. " + copying,
		},
		{"half of the votes", inZones("abcabc", 0, 1, 2), func(f *health.Facts) { f.Partitions[0].Voters = []int{0, 1, 2, 3} }, one},
		{
			"the old half of a joint configuration", inZones("abcabc", 0, 1, 2),
			func(f *health.Facts) { f.Partitions[0].Incoming, f.Partitions[0].Outgoing = []int{2}, []int{3} }, one,
		},
		{
			"a joint change within a zone", inZones("abcabc", 0, 1, 2),
			func(f *health.Facts) { f.Partitions[0].Incoming, f.Partitions[0].Outgoing = []int{0}, []int{3} }, safe,
		},
		{
			"a voter has left", inZones("abcabc", 0, 1, 2), func(f *health.Facts) { f.Partitions[0].Left = 1 },
			"few_replicas vital_zone: 1 raft group depends on zone a, b or c. The loss of zone a would stop 1 of 8 partitions. " +
				"The loss of zone b would stop 1 of 8 partitions. The loss of zone c would stop 1 of 8 partitions. " +
				"Their replicas are still being copied. Don't stop nodes in zone a, b or c until the replicas have arrived.",
		},
		{
			"four replicas", inZones("abcabc", 0, 1, 2, 3), nil,
			all + `With 4 replicas in 3 zones, one zone always has half of the votes. Choose an odd number: "ringkv replicas 3" or "ringkv replicas 5". ` +
				"Or start a node in another zone.",
		},
		{
			"too few nodes", inZones("aaabc", 0, 1, 2, 3, 4), nil,
			all + "Too few nodes in the other zones take data. Start more nodes in the zones that have the fewest. " +
				`"ringkv plan --add NAME=ZONE" warns if that is not enough.`,
		},
		{
			"a drained zone", inZones("abac", 0, 1, 2), func(f *health.Facts) { f.Nodes[3].Draining = true },
			all + "All nodes of zone c are drained or leaving. Start another node in zone c. Or undo the drain of n4.",
		},
		{
			"a zone is down for long", inZones("abac", 0, 1, 2),
			func(f *health.Facts) {
				stop(f, 3)
				f.Nodes[3].Replaced = true
			},
			"node_down " + strings.Replace(all, "stop 8", "stop at least 8", 1) + "Zone c is down, so its replicas were placed in the other zones. Start n4, or another node in zone c.",
		},
		{
			"a node without a zone", inZones("abc-", 0, 1, 3), nil,
			"missing_zone: n4 has no zone, but other nodes have one. Replicas are placed as if it were in a separate zone. " +
				"The loss of the zone in which it runs may make keys unavailable. Restart n4 with --zone (RINGKV_ZONE). A node needs it at every start.",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.change != nil {
				tt.change(tt.facts)
			}
			if got := aboutZones(health.Judge(tt.facts)); got != tt.want {
				t.Errorf("\n got %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestRemovalOfADeadZoneComesAfterItsReplacement(t *testing.T) {
	for letters, want := range map[string]bool{"abcab": true, "abcabc": false, "abcd": false, "abb": false} {
		f := inZones(letters, 0, 1, 2)
		stop(f, 2)
		steps := fmt.Sprint(health.Judge(f).Problems[0].Steps)
		before, _, removes := strings.Cut(steps, "remove n3")
		if got := strings.Contains(before, "start one in zone c, or in a new zone"); got != want || !removes {
			t.Errorf("n3 of the zones %s is down: %s", letters, steps)
		}
	}
}

func aboutZones(r health.Report) string {
	if len(r.Problems) == 0 {
		return r.Effect
	}
	var words []string
	for _, p := range r.Problems {
		if !strings.HasSuffix(p.Code, "_zone") {
			words = append(words, p.Code)
			continue
		}
		words = append(words, p.Code+":", p.Summary, p.Effect)
		for _, s := range p.Steps {
			words = append(words, s.Text)
		}
	}
	return strings.Join(words, " ")
}
