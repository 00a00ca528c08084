package meta_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

// absences changes a cluster. Each State passes through its stored form.
type absences struct {
	t *testing.T
	s *meta.State
}

// newAbsences returns a regrouped cluster with a node for each letter, which is its zone.
func newAbsences(t *testing.T, partitions, replicas int, zones string) *absences {
	a := &absences{t: t}
	a.adopt(meta.Bootstrap("c", partitions, replicas, nodesInZones(zones)...))
	return a
}

func (a *absences) adopt(s *meta.State, err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
	stored, err := s.Encode()
	if err != nil {
		a.t.Fatal(err)
	}
	a.s, err = meta.Decode(stored)
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *absences) setDown(down bool, nodes ...ring.NodeID) {
	a.t.Helper()
	for _, id := range nodes {
		a.adopt(a.s.SetDown(id, down))
	}
}

// wantPlacementOf requires the same nodes and leaders as in before.
func (a *absences) wantPlacementOf(before *meta.State) {
	a.t.Helper()
	for p, ids := range a.s.Placement {
		if got, want := replica.Nodes(ids), replica.Nodes(before.Placement[p]); !slices.Equal(got, want) {
			a.t.Fatalf("partition %d is on the nodes %v, and was on %v", p, got, want)
		}
	}
}

// lost counts the partitions that some nodes have in before, and not now.
func (a *absences) lost(before *meta.State, nodes ...ring.NodeID) (n int) {
	for p, ids := range a.s.Placement {
		for _, id := range nodes {
			if replica.IsOn(before.Placement[p], id) && !replica.IsOn(ids, id) {
				n++
			}
		}
	}
	return n
}

// Any nodes go down or are drained, and return, in any order.
func TestPlacementReturnsWithItsMembers(t *testing.T) {
	rng := rand.New(rand.NewPCG(seed.Base(t), 0))
	for _, c := range []struct {
		partitions, replicas int
		zones                string
	}{{64, 3, "abcabcabc"}, {64, 3, "aaaa"}, {16, 3, "aaabbc"}, {64, 5, "abcabcab"}, {64, 4, "aabbcc"}, {8, 1, "aab"}, {4096, 3, "abcabc"}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			a := newAbsences(t, c.partitions, c.replicas, c.zones)
			before := a.s
			for range min(20, 4096/c.partitions) {
				nodes := rng.Perm(len(c.zones))[:1+rng.IntN(len(c.zones)-1)]
				for _, i := range nodes {
					if i%3 == 0 {
						a.adopt(a.s.Drain(ring.NodeID(i + 1)))
					} else {
						a.setDown(true, ring.NodeID(i+1))
					}
				}
				for _, j := range rng.Perm(len(nodes)) {
					if i := nodes[j]; i%3 == 0 {
						a.adopt(a.s.Undrain(ring.NodeID(i + 1)))
					} else {
						a.setDown(false, ring.NodeID(i+1))
					}
				}
				a.wantPlacementOf(before)
				if a.s.Former != nil {
					t.Fatal("the former placement stays although nobody is absent")
				}
			}
		})
	}
}

// The other zones keep the replicas that have the data, and not the copies that may still be under way.
func TestZoneThatReturnsNodeByNodeTakesNoReplicaAway(t *testing.T) {
	a := newAbsences(t, 64, 3, "abcabcabc")
	before := a.s
	a.setDown(true, 3, 6, 9)
	up := []ring.NodeID{1, 2, 4, 5, 7, 8}
	for _, id := range []ring.NodeID{6, 9, 3} {
		a.setDown(false, id)
		up = append(up, id)
		if n := a.lost(before, up...); n > 1 { // one may make room for a rounding
			t.Errorf("after the return of node %d, the nodes that are up have lost %d replicas", id, n)
		}
	}
}

func TestNodeReturnsWhileAnotherStaysDown(t *testing.T) {
	a := newAbsences(t, 64, 3, "abcabcabc")
	a.setDown(true, 3)
	before := a.s
	a.setDown(true, 6) // it stands in for node 3
	a.setDown(false, 6)
	if n := a.lost(before, 1, 2, 4, 5, 6, 7, 8, 9); n > 0 {
		t.Errorf("%d replicas have moved", n)
	}
}

// One node of the zone has lost its disk, and joins under its old name before the others return.
func TestZoneReturnsAfterAChangeOfMembers(t *testing.T) {
	a := newAbsences(t, 64, 3, "abcabcabc")
	before := a.s
	a.setDown(true, 3, 6, 9)
	s, _, err := a.s.Admit(meta.JoinRequest{UUID: "new", Name: "n3", Zone: "c", Weight: 1}, func(ring.NodeID) bool { return false })
	a.adopt(s, err)
	a.setDown(false, 6, 9)
	if n := a.lost(before, 6, 9); n > 2 { // their shares may be rounded down now
		t.Errorf("the nodes that have returned have lost %d replicas", n)
	}
}

// After a join, and in the state of an old release, the former leaders are not known. A return must then not shuffle the present ones.
func TestReturnKeepsTheLeadersOfOtherNodes(t *testing.T) {
	const returning = 3
	for name, forget := range map[string]func(*absences){
		"a node has joined": func(a *absences) {
			s, _, err := a.s.Admit(meta.JoinRequest{UUID: "new", Name: "new", Zone: "a", Weight: 1}, nil)
			a.adopt(s, err)
		},
		"the former placement was dropped": func(a *absences) { a.s.Former = nil },
	} {
		t.Run(name, func(t *testing.T) {
			a := newAbsences(t, 1024, 3, "abc")
			for i := range 27 { // the replicas of a grown cluster differ in age
				name := fmt.Sprint("joined", i)
				s, _, err := a.s.Admit(meta.JoinRequest{UUID: name, Name: name, Zone: string("abc"[i%3]), Weight: 1}, nil)
				a.adopt(s, err)
			}
			a.setDown(true, returning)
			forget(a)
			before := a.s
			a.setDown(false, returning)
			changed := 0
			for p, ids := range a.s.Placement {
				if ids[0] != before.Placement[p][0] {
					changed++
				}
			}
			share := a.s.Partitions / len(a.s.Nodes)
			if changed > 3*share {
				t.Errorf("%d leaders have changed, and the node needs %d", changed, share)
			}
		})
	}
}

func TestDecodeRefusesAShortFormerPlacement(t *testing.T) {
	if _, err := meta.Decode([]byte(`{"partitions":2,"placement":[[],[]],"former":[[1]]}`)); err == nil {
		t.Error("no error")
	}
}
