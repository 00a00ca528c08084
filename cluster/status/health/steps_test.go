package health_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

func stepsFor(t rapid.TB, f *health.Facts, code string) []health.Step {
	t.Helper()
	problems := health.Judge(f).Problems
	i := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Code == code })
	if i < 0 {
		t.Fatalf("no problem is %s: %+v", code, problems)
	}
	return problems[i].Steps
}

func TestStepsRegardTheWholeCluster(t *testing.T) {
	slowN1 := func(f *health.Facts) { f.Nodes[0].Figures.FsyncSlowSince = now }
	fullN1 := func(f *health.Facts) { f.Nodes[0].Figures.DiskLevel = 1 }
	const (
		notYet    = "Don't drain n1 yet: the cluster could survive fewer failures. "
		dontDrain = notYet + "Start another node in zone a first."
	)
	for _, tt := range []struct {
		name, zones string
		change      func(f *health.Facts)
		code        string
		step        int
		want        string
	}{
		{"a slow node shares its zone", "abca", slowN1, "slow_fsync", 1, "If that lasts, drain n1."},
		{"a slow node is alone in its zone", "abcbc", slowN1, "slow_fsync", 1, dontDrain},
		{"a slow node is alone in one of two zones", "abbb", slowN1, "slow_fsync", 1, dontDrain},
		{"a slow node is alone in one of four zones", "abcd", slowN1, "slow_fsync", 1, "If that lasts, drain n1."},
		{"the other node of the zone is down", "abcab", func(f *health.Facts) { slowN1(f); stop(f, 3) }, "slow_fsync", 1, dontDrain},
		{"the other node of the zone is full", "abcab", func(f *health.Facts) { slowN1(f); f.Nodes[3].Figures.DiskLevel = 1 }, "slow_fsync", 1, dontDrain},
		{"a degraded node is alone in its zone", "abcbc", func(f *health.Facts) { f.Nodes[0].Sick = &health.Sickness{Deposed: 3} }, "sick_node", 1, dontDrain},
		{"a slow node beside a dead zone", "abcaab", func(f *health.Facts) { slowN1(f); stop(f, 2) }, "slow_fsync", 1, notYet + "Solve the problems"},
		{"a slow node beside one without a zone", "abca-", slowN1, "slow_fsync", 1, notYet + "Solve the problems"},
		{"a slow node with four replicas", "abcabc", func(f *health.Facts) { slowN1(f); f.Replicas = 4 }, "slow_fsync", 1, "If that lasts, drain n1."},
		{"a fourth replica is missing", "abc", func(f *health.Facts) { f.Replicas = 4 }, "few_replicas", 0, "Start another node in a new zone"},
		{
			"a restart while a removed voter is down", "abc-",
			func(f *health.Facts) {
				stop(f, 1)
				f.Nodes[1].Draining, f.Nodes[1].Removing = true, true
			},
			"missing_zone", 0, "Don't restart a running node while n2 is down.",
		},
		{"a full disk in a zone", "abcabc", fullN1, "disk_space", 1, "Or start another node in zone a:"},
		{
			"a drained zone lacks its replicas", "abc", func(f *health.Facts) { f.Nodes[1].Draining, f.Partitions[0].Voters = true, []int{0, 2} },
			"few_replicas", 0, "Start another node in zone b with --join.",
		},
		{"two zones of one node", "ab", func(f *health.Facts) { f.Replicas = 3 }, "few_replicas", 0, "Start another node in a new zone with --join."},
		{
			"a program writes to a standby", "---", func(f *health.Facts) { f.Nodes[0].Figures.Standby, f.Nodes[0].Figures.RefusedWrites = true, 1 },
			"refused_writes", 0, "A standby takes no writes until it is promoted.",
		},
		{"a restart while a node is down", "abc-", func(f *health.Facts) { stop(f, 1) }, "missing_zone", 0, "Don't restart a running node while n2 is down."},
		{
			"an upgrade while a node is down", "---", func(f *health.Facts) { f.Nodes[0].Version = "1.3.9"; stop(f, 1) },
			"mixed_versions", 0, "Don't restart a running node while n2 is down.",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := inZones(tt.zones, []int{0, 1, 2}[:min(3, len(tt.zones))]...)
			tt.change(f)
			if steps := stepsFor(t, f, tt.code); len(steps) <= tt.step || !strings.HasPrefix(steps[tt.step].Text, tt.want) {
				t.Errorf("step %d of %+v does not begin with %q", tt.step, steps, tt.want)
			}
		})
	}
}

// Health predicts the placement after a drain by a rule of its own. This test holds that rule against the real placement.
func TestAdvisedDrainPutsNoMoreReplicasIntoOneZone(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		letters := rapid.StringOfN(rapid.RuneFrom([]rune("abcd")), 2, 9, -1).Draw(t, "zones")
		f := inZones(letters, 0)
		f.Replicas = rapid.IntRange(1, min(5, len(letters))).Draw(t, "replicas")
		f.Nodes[0].Figures.FsyncSlowSince = now
		if !strings.Contains(fmt.Sprint(stepsFor(t, f, "slow_fsync")), "drain n1}") {
			return
		}
		members := membersIn(letters)
		before := mostInOneZone(t, members, f.Replicas)
		members[0].Weight = 0
		if after := mostInOneZone(t, members, f.Replicas); after > before {
			t.Fatalf("the drain raises the replicas of a partition in one zone from %d to %d", before, after)
		}
	})
}

func TestAdvisedNodeRelievesAFullOne(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		letters := rapid.StringOfN(rapid.RuneFrom([]rune("abcd")), 1, 9, -1).Draw(t, "zones")
		f := inZones(letters, 0)
		f.Replicas = rapid.IntRange(1, 5).Draw(t, "replicas")
		f.Nodes[0].Figures.DiskLevel = 1
		if !strings.Contains(fmt.Sprint(stepsFor(t, f, "disk_space")), "start another node in zone "+letters[:1]) {
			return
		}
		held := func(letters string) (replicas int) {
			for _, nodes := range place(t, membersIn(letters), f.Replicas) {
				if slices.Contains(nodes, 1) {
					replicas++
				}
			}
			return replicas
		}
		if before, after := held(letters), held(letters+letters[:1]); after >= before {
			t.Fatalf("n1 has %d replicas after the join, and had %d", after, before)
		}
	})
}

// membersIn returns a member for each letter, which is its zone.
func membersIn(letters string) (members []ring.Member) {
	for i, zone := range letters {
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Zone: string(zone), Weight: 1})
	}
	return members
}

func place(t *rapid.T, members []ring.Member, replicas int) [][]ring.NodeID {
	placement, err := ring.Place(256, replicas, members, ring.Placement{})
	if err != nil {
		t.Fatal(err)
	}
	return placement.Replicas
}

func mostInOneZone(t *rapid.T, members []ring.Member, replicas int) (most int) {
	for _, nodes := range place(t, members, replicas) {
		if len(nodes) < replicas {
			t.Fatalf("a partition has %d of %d replicas", len(nodes), replicas)
		}
		inZone := make(map[string]int)
		for _, id := range nodes {
			zone := members[id-1].Zone
			inZone[zone]++
			most = max(most, inZone[zone])
		}
	}
	return most
}
