package ring

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
)

func mustRegroup(t tester, q, n int, members []Member, prev Placement) Placement {
	t.Helper()
	pl, err := Regroup(q, n, members, prev)
	if err != nil {
		t.Fatalf("regroup: %v", err)
	}
	return pl
}

// grown returns the placement after the members have joined one by one, from the one at index first on.
func grown(t tester, q, n int, members []Member, first int, pl Placement) Placement {
	for size := first + 1; size <= len(members); size++ {
		pl = mustPlace(t, q, n, members[:size], pl)
	}
	return pl
}

func movedLeaders(from, to Placement) (n int) {
	for p := range to.Replicas {
		if from.Replicas[p][0] != to.Replicas[p][0] {
			n++
		}
	}
	return n
}

// TestRegroupLaws checks the guarantees for random clusters and changes.
func TestRegroupLaws(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		q, n := 1<<rapid.IntRange(0, 8).Draw(t, "log2 of partitions"), rapid.IntRange(1, 5).Draw(t, "n")
		members := drawMembers(t, 30)
		var pl Placement
		for step := range rapid.IntRange(1, 3).Draw(t, "steps") {
			next := mustRegroup(t, q, n, members, pl)
			checkShape(t, q, n, members, next)
			checkBalance(t, q, n, members, next)
			if got := mustRegroup(t, q, n, rapid.Permutation(members).Draw(t, "order"), pl); !reflect.DeepEqual(got, next) {
				t.Fatalf("members in another order give another placement")
			}
			if got := mustPlace(t, q, n, members, next); !reflect.DeepEqual(got, next) {
				t.Fatalf("Place changes %v to %v", next, got)
			}
			if got := mustRegroup(t, q, n, members, next); !reflect.DeepEqual(got, next) {
				t.Fatalf("regrouping again changes %v to %v", next, got)
			}
			placed := mustPlace(t, q, n, members, pl)
			if !reflect.DeepEqual(placed, next) && next.Coupling().cost() >= placed.Coupling().cost() {
				t.Fatalf("replicas move to get from %+v to %+v", placed.Coupling(), next.Coupling())
			}
			if f, _ := newEligibleNodes(members); alike(f) && movedLeaders(placed, next) > 0 {
				t.Fatalf("leaders of equal nodes move from %v to %v", placed, next)
			}
			pl, members = next, drawChange(t, members, NodeID(2000-step))
		}
	})
}

// TestRegroupedNodesHaveFewPeers regroups new clusters, and those that have grown by joins. With -v it prints the figures of the manual.
func TestRegroupedNodesHaveFewPeers(t *testing.T) {
	tests := []struct {
		nodes, zones, partitions, replicas int
		weights                            uint32 // 1 to this number, in turn
		peers                              float64
		dangerousPercent                   int
	}{
		{9, 1, 64, 3, 1, 2, 50},
		{9, 3, 64, 3, 1, 2, 50},
		{20, 1, 1024, 3, 1, 3, 25},
		{20, 1, 1024, 5, 1, 5.1, 0},
		{10, 3, 64, 3, 1, 4, 75},
		{20, 1, 1024, 3, 3, 6.5, 50},
	}
	for _, tt := range tests {
		members := equalMembers(tt.nodes)
		for i := range members {
			members[i].Zone, members[i].Weight = fmt.Sprint(i%tt.zones), 1+uint32(i)%tt.weights
		}
		for _, founders := range []int{tt.nodes, 1, 3} {
			before := grown(t, tt.partitions, tt.replicas, members, founders-1, Placement{})
			after := mustRegroup(t, tt.partitions, tt.replicas, members, before)
			was, c := before.Coupling(), after.Coupling()
			t.Logf("%+v, %d initial members: peers %.1f to %.1f; dangerous pairs %d to %d of %d; %d copies", tt, founders,
				was.Peers(), c.Peers(), was.DangerousPairs, c.DangerousPairs, c.Pairs(), added(before, after, anyNode))
			if c.Peers() > tt.peers || 100*c.DangerousPairs > tt.dangerousPercent*c.Pairs() {
				t.Errorf("%+v, %d initial members: %+v", tt, founders, c)
			}
			if n := movedLeaders(before, after); n > 0 {
				t.Errorf("%+v, %d initial members: %d leaders move", tt, founders, n)
			}
		}
	}
}

// TestJoinsAfterRegroup shows that joins still copy only the shares of the new nodes, and what that does to the circle.
func TestJoinsAfterRegroup(t *testing.T) {
	const q, n = 64, 3
	members := equalMembers(12)
	pl := mustRegroup(t, q, n, members[:9], Placement{})
	for size := 10; size <= len(members); size++ {
		next := mustPlace(t, q, n, members[:size], pl)
		checkStep(t, q, n, members[:size], pl, next)
		pl = next
	}
	again := mustRegroup(t, q, n, members, pl)
	t.Logf("after three joins: %.1f peers, %+v", pl.Coupling().Peers(), pl.Coupling())
	t.Logf("a second regroup copies %d of %d replicas: %.1f peers, %+v", added(pl, again, anyNode), q*n, again.Coupling().Peers(), again.Coupling())
	if got := again.Coupling().Peers(); got > 3 {
		t.Errorf("%.1f peers after the second regroup", got)
	}
}

func TestBothNeighborsSucceedALeader(t *testing.T) {
	successors := make(map[[2]NodeID]int)
	for _, row := range mustRegroup(t, 64, 3, equalMembers(8), Placement{}).Replicas {
		successors[[2]NodeID(row)]++
		if want := []NodeID{row[0]%8 + 1, (row[0]+6)%8 + 1}; !slices.Contains(want, row[1]) || !slices.Contains(want, row[2]) {
			t.Errorf("%v follow node %d, not %v", row[1:], row[0], want)
		}
	}
	for pair, n := range successors {
		if n != 4 {
			t.Errorf("node %d is the first follower in %d of the 8 partitions of node %d", pair[1], n, pair[0])
		}
	}
}

func TestCoupling(t *testing.T) {
	for _, tt := range []struct {
		replicas [][]NodeID
		want     Coupling
	}{
		{nil, Coupling{}},
		{[][]NodeID{{1}, {2}, {3}}, Coupling{3, 0, 3}},
		{[][]NodeID{{1, 2}, {2, 1}, {3, 4}}, Coupling{4, 2, 6}},
		{[][]NodeID{{1, 2, 3}, {4, 3, 2}}, Coupling{4, 4, 5}},
		{[][]NodeID{{1, 2, 3, 4}, {1, 2, 3, 5}}, Coupling{5, 4, 9}},
		{[][]NodeID{{1, 2, 3, 4, 5}}, Coupling{5, 4, 0}},
	} {
		if got := (Placement{tt.replicas}).Coupling(); got != tt.want {
			t.Errorf("%v: %+v, want %+v", tt.replicas, got, tt.want)
		}
	}
}

func BenchmarkRegroup(b *testing.B) {
	members := equalMembers(100)
	for i := range members {
		members[i].Zone, members[i].Weight = fmt.Sprint(i%7%3), uint32(1+i%4)
	}
	pl := mustPlace(b, 4096, 3, members, Placement{})
	for b.Loop() {
		mustRegroup(b, 4096, 3, members, pl)
	}
}
