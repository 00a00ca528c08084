package meta_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
)

// A cluster without zones gets them as missing_zone advises: its nodes restart with --zone, one at a time. No node may be given much
// more than its share meanwhile.
func TestZonesAreIntroducedWithoutOverloadingANode(t *testing.T) {
	for _, count := range []int{9, 30} {
		var nodes []meta.Node
		for i := range count {
			nodes = append(nodes, meta.Node{Name: fmt.Sprint("n", i+1), UUID: fmt.Sprint(i), Weight: 1})
		}
		s, err := meta.Bootstrap("c", 256, 3, nodes...)
		if err != nil {
			t.Fatal(err)
		}
		share, most, copies := s.Partitions*s.Replicas/count, 0, 0
		for i, n := range nodes {
			next, _, err := s.Admit(meta.JoinRequest{UUID: n.UUID, Name: n.Name, Zone: string("abc"[i%3]), Weight: 1}, nil)
			if err != nil {
				t.Fatal(err)
			}
			held := make(map[uint32]int)
			for p, ids := range next.Placement {
				for _, id := range ids {
					held[uint32(id.Node())]++
					most = max(most, held[uint32(id.Node())])
					if !replica.IsOn(s.Placement[p], id.Node()) {
						copies++
					}
				}
			}
			s = next
		}
		if most > 2*share {
			t.Errorf("%d nodes: one was given %d replicas, and its share is %d. %d replicas were placed anew, of %d", count, most, share, copies, 3*s.Partitions)
		}
	}
}

// mostInOneZone returns the most replicas that a partition has in one zone. Nodes without a zone share one.
func mostInOneZone(s *meta.State) (most int) {
	for _, ids := range s.Placement {
		inZone := make(map[string]int)
		for _, id := range ids {
			n, _ := s.Node(id.Node())
			inZone[n.Zone]++
			most = max(most, inZone[n.Zone])
		}
	}
	return most
}

// restartInZone returns the stored State after a member has restarted, or a new node has joined, with a zone.
func restartInZone(t *testing.T, s *meta.State, number int, zone string) *meta.State {
	t.Helper()
	next, _, err := s.Admit(meta.JoinRequest{UUID: fmt.Sprint(number - 1), Name: fmt.Sprint("n", number), Zone: zone, Weight: 1}, always)
	if err != nil {
		t.Fatal(err)
	}
	stored, err := next.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if next, err = meta.Decode(stored); err != nil {
		t.Fatal(err)
	}
	return next
}

// inSomeZones returns a cluster with a node for each letter, which is its zone; "-" is none. A build up to 0.8.0 stores the same.
func inSomeZones(t *testing.T, letters string) *meta.State {
	t.Helper()
	nodes := nodesInZones(letters)
	for i := range nodes {
		nodes[i].Zone = strings.Trim(nodes[i].Zone, "-")
	}
	s, err := meta.Bootstrap("c", 64, 3, nodes...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestReplicasMoveWhenTheLastNodeGetsItsZone(t *testing.T) {
	first := inSomeZones(t, "------")
	s := first
	for i, zone := range "aabbc" {
		s = restartInZone(t, s, i+1, string(zone))
	}
	if !reflect.DeepEqual(s.Placement, first.Placement) {
		t.Error("replicas have moved while n6 has no zone")
	}
	removed, err := s.Remove(6)
	if err != nil {
		t.Fatal(err)
	}
	for event, next := range map[string]*meta.State{"restart with a zone": restartInZone(t, s, 6, "c"), "removal": removed} {
		if most := mostInOneZone(next); most != 1 || next.ZonesPending {
			t.Errorf("after the %s of n6, a zone has %d replicas of a partition, and ZonesPending is %t", event, most, next.ZonesPending)
		}
	}
}

func TestNodeWithoutAZoneLeavesTheOtherZonesInUse(t *testing.T) {
	s := restartInZone(t, inSomeZones(t, "aaabbbccc"), 10, "")
	if most := mostInOneZone(s); most != 1 {
		t.Errorf("after a join without a zone, a zone has %d replicas of a partition", most)
	}
	if most := mostInOneZone(restartInZone(t, s, 1, "")); most != 1 {
		t.Errorf("after a restart without a zone, a zone has %d replicas of a partition", most)
	}
}

func TestClusterWithZonesInPartKeepsItsPlacement(t *testing.T) {
	first := inSomeZones(t, "ab----")
	drained, err := first.Drain(6)
	if err != nil {
		t.Fatal(err)
	}
	again, err := drained.Undrain(6)
	if err != nil {
		t.Fatal(err)
	}
	for p := range first.Placement {
		if was, is := replica.Nodes(first.Placement[p]), replica.Nodes(again.Placement[p]); !slices.Equal(was, is) {
			t.Fatalf("partition %d has moved from %v to %v", p, was, is)
		}
	}
	if most := mostInOneZone(restartInZone(t, first, 3, "c")); most != 1 {
		t.Errorf("after a further node has got its zone, a zone has %d replicas of a partition", most)
	}
}
