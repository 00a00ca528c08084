package ring

import (
	"reflect"
	"slices"
	"testing"
)

// A light replica comes last, also if it led before and if its share of leaders is above 1.
func TestLightReplicasDoNotLead(t *testing.T) {
	for _, q := range []int{8, 64, 1024} {
		for light := range 3 {
			members := equalMembers(3)
			before := mustPlace(t, q, 3, members, Placement{})
			for i := range members {
				members[i].Weight = 1000
			}
			members[light].Weight = 10
			pl := mustPlace(t, q, 3, members, before)
			if slices.ContainsFunc(pl.Replicas, func(ids []NodeID) bool { return ids[2] != members[light].ID }) {
				t.Errorf("%d partitions: node %d is not always the last", q, members[light].ID)
			}
			if _, leaders := load(pl); leaders[members[(light+1)%3].ID] != q/2 {
				t.Errorf("%d partitions: leaders %v", q, leaders)
			}
			if again := mustPlace(t, q, 3, members, pl); !reflect.DeepEqual(again, pl) {
				t.Errorf("%d partitions: placing again changes the placement", q)
			}
		}
	}
}
