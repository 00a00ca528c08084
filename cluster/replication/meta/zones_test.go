package meta_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

// nodesInZones returns a node for each letter, which is its zone.
func nodesInZones(zones string) (nodes []meta.Node) {
	for i, z := range zones {
		nodes = append(nodes, meta.Node{Name: fmt.Sprint("n", i+1), UUID: fmt.Sprint(i), Zone: string(z), Weight: 1})
	}
	return nodes
}

// inZones returns a new cluster of nodesInZones.
func inZones(t *testing.T, replicas int, zones string) *meta.State {
	t.Helper()
	s, err := meta.Bootstrap("c", 8, replicas, nodesInZones(zones)...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func wantMetaVoters(t *testing.T, s *meta.State, err error, want ...ring.NodeID) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	var got []ring.NodeID
	for _, id := range s.MetaVoters {
		got = append(got, id.Node())
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("the metadata voters are on nodes %v, want %v", got, want)
	}
}

func TestMetaVotersOfANewClusterAreSpreadOverZones(t *testing.T) {
	for _, c := range []struct {
		replicas int
		zones    string
		want     []ring.NodeID
	}{
		{1, "aabbcc", []ring.NodeID{1}},
		{2, "aabbcc", []ring.NodeID{1, 3}},
		{3, "aabbcc", []ring.NodeID{1, 3, 5}},
		{3, "aaab", []ring.NodeID{1, 2, 4}},
		{3, "aaaa", []ring.NodeID{1, 2, 3}},
		{5, "aaabbbccc", []ring.NodeID{1, 2, 4, 5, 7}},
	} {
		t.Run(fmt.Sprint(c.replicas, " in ", c.zones), func(t *testing.T) { wantMetaVoters(t, inZones(t, c.replicas, c.zones), nil, c.want...) })
	}
}

func TestMetaVotersFollowZonesThatComeAndGo(t *testing.T) {
	s, _, err := inZones(t, 3, "aabb").Admit(meta.JoinRequest{UUID: "5", Name: "n5", Zone: "c", Weight: 1}, always)
	wantMetaVoters(t, s, err, 1, 3, 5)
	s, err = s.SetDown(1, true)
	wantMetaVoters(t, s, err, 2, 3, 5)
	s, err = s.SetDown(2, true)
	wantMetaVoters(t, s, err, 3, 4, 5)
	s, err = s.SetDown(2, false)
	wantMetaVoters(t, s, err, 2, 3, 5)
	s, err = s.SetDown(1, false)
	wantMetaVoters(t, s, err, 2, 3, 5)
}

// Builds up to 0.2.0 choose the lowest IDs.
func TestSpreadMetaVotersMovesAsFewAsNeeded(t *testing.T) {
	old := inZones(t, 3, "aabbcc")
	old.MetaVoters = []replica.ID{old.Nodes[0].Meta, old.Nodes[1].Meta, old.Nodes[3].Meta}
	s, err := old.SpreadMetaVoters()
	wantMetaVoters(t, s, err, 1, 4, 5)
	wantMetaVoters(t, old, nil, 1, 2, 4)
	if s.Epoch != old.Epoch+1 {
		t.Errorf("epoch %d after %d", s.Epoch, old.Epoch)
	}
	slices.Reverse(s.MetaVoters)
	if _, err := s.SpreadMetaVoters(); !errors.Is(err, meta.ErrNoChange) {
		t.Errorf("voters that are spread: %v", err)
	}
}

// Leaders keep a group safe only between placements that are. So every epoch must survive the loss of any zone, if its nodes allow that.
func TestEveryPlacementSurvivesAZoneIfItCan(t *testing.T) {
	rng := seed.Rand(t)
	judged := 0
	for range 40 {
		s := inZones(t, []int{3, 3, 4, 5, 7, 9}[rng.IntN(6)], "abc")
		for range 30 {
			next, err := changeAtRandom(rng, s)
			if errors.Is(err, meta.ErrNoChange) || errors.Is(err, meta.ErrLastNode) {
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			s = next
			if canSurviveAZone(s) {
				wantNoVitalZone(t, s)
				judged++
			}
		}
	}
	if judged < 200 {
		t.Errorf("only %d placements could survive a zone", judged)
	}
}

// changeAtRandom admits a node, drains one, or regroups. Some nodes have no zone.
func changeAtRandom(rng *rand.Rand, s *meta.State) (*meta.State, error) {
	switch rng.IntN(5) {
	case 0:
		return s.Drain(s.Nodes[rng.IntN(len(s.Nodes))].ID)
	case 1:
		return s.Regroup()
	}
	name := fmt.Sprint("n", len(s.Nodes)+1)
	zone := []string{"a", "b", "c", "a", "b", "c", ""}[rng.IntN(7)]
	next, _, err := s.Admit(meta.JoinRequest{UUID: name, Name: name, Zone: zone, Weight: 1 + rng.Uint32N(4)}, always)
	return next, err
}

// canSurviveAZone reports whether the replicas of a group fit on the nodes with fewer than half in each zone.
func canSurviveAZone(s *meta.State) bool {
	nodes := slices.DeleteFunc(s.Present(), func(n meta.Node) bool { return n.State == meta.Draining })
	replicas := min(s.Replicas, len(nodes))
	inZone, fit := make(map[string]int), 0
	for _, n := range nodes {
		inZone[n.Zone]++
		if 2*inZone[n.Zone] < replicas {
			fit++
		}
	}
	return fit >= replicas
}

func wantNoVitalZone(t *testing.T, s *meta.State) {
	t.Helper()
	for _, voters := range slices.Concat(s.Placement, [][]replica.ID{s.MetaVoters}) {
		inZone := make(map[string]int)
		for _, id := range voters {
			n, _ := s.Node(id.Node())
			inZone[n.Zone]++
			if 2*inZone[n.Zone] >= len(voters) {
				t.Fatalf("zone %q has half of %v, on the nodes %+v", n.Zone, voters, s.Nodes)
			}
		}
	}
}
