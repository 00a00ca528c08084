package meta_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// grownState returns a cluster of 64 partitions whose nodes have joined one by one.
func grownState(t *testing.T, nodes, replicas int) *meta.State {
	s, err := meta.Bootstrap("c", 64, replicas, meta.Node{UUID: "1", Name: "1", Weight: 1})
	for i := 2; i <= nodes && err == nil; i++ {
		name := fmt.Sprint(i)
		s, _, err = s.Admit(meta.JoinRequest{UUID: name, Name: name, Weight: 1}, func(ring.NodeID) bool { return true })
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRegroupKeepsTheIDsOfReplicasThatStay(t *testing.T) {
	s := grownState(t, 9, 3)
	next, err := s.Regroup()
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(s, grownState(t, 9, 3)) || next.Epoch != s.Epoch+1 || next.Coupling().Peers() != 2 {
		t.Fatalf("from %+v to %+v", s, next)
	}
	for p, ids := range next.Placement {
		for _, id := range ids {
			stays := replica.IsOn(s.Placement[p], id.Node())
			if stays != slices.Contains(s.Placement[p], id) || !stays && id != replica.MakeID(id.Node(), next.Epoch) {
				t.Errorf("partition %d goes from %v to %v", p, s.Placement[p], ids)
			}
		}
	}
	if _, err := next.Regroup(); !errors.Is(err, meta.ErrNoChange) {
		t.Errorf("a second regroup: %v", err)
	}
}

func TestRegroupWithLittleGainChangesNothing(t *testing.T) {
	oneStray, err := grownState(t, 9, 3).Regroup()
	if err != nil {
		t.Fatal(err)
	}
	row := oneStray.Placement[0]
	row[2] = replica.MakeID((row[0].Node()+3)%9+1, 1)
	for name, s := range map[string]*meta.State{
		"one node": grownState(t, 1, 3), "three nodes": grownState(t, 3, 3), "one replica": grownState(t, 9, 1), "one stray replica": oneStray,
	} {
		if _, err := s.Regroup(); !errors.Is(err, meta.ErrNoChange) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
