package meta_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/ring"
)

// inZones returns a new cluster with a node for each letter, which is its zone.
func inZones(t *testing.T, replicas int, zones string) *meta.State {
	t.Helper()
	var nodes []meta.Node
	for i, z := range zones {
		nodes = append(nodes, meta.Node{Name: fmt.Sprint("n", i+1), UUID: fmt.Sprint(i), Zone: string(z), Weight: 1})
	}
	s, err := meta.Bootstrap("c", 8, replicas, nodes...)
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

// Released builds choose the lowest IDs.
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
