package health_test

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/status/health"
)

func TestNoteOnTooFewPartitions(t *testing.T) {
	for _, c := range []struct {
		name                        string
		partitions, replicas, nodes int
		change                      func(f *health.Facts)
		noted                       bool
	}{
		{"one partition on three nodes", 1, 3, 3, nil, false},
		{"a fourth node", 1, 3, 4, nil, true},
		{"a fourth node that drains", 1, 3, 4, func(f *health.Facts) { f.Nodes[3].Draining = true }, false},
		{"a fourth node that is down", 1, 3, 4, func(f *health.Facts) { stop(f, 3) }, false},
		{"five replicas on five nodes", 1, 5, 5, nil, false},
		{"one replica on two nodes", 1, 1, 2, nil, true},
		{"two partitions on six nodes", 2, 3, 6, nil, false},
		{"two partitions on seven nodes", 2, 3, 7, nil, true},
		{"64 partitions on 20 nodes", 64, 1, 20, nil, false},
	} {
		f := cluster(c.nodes)
		f.Replicas, f.Partitions = c.replicas, nil
		for p := range c.partitions {
			var on []int
			for i := range c.replicas {
				on = append(on, (p*c.replicas+i)%c.nodes)
			}
			f.Partitions = append(f.Partitions, health.Partition{Leader: on[0], Voters: on, Target: on})
		}
		if c.change != nil {
			c.change(f)
		}
		r := health.Judge(f)
		noted := slices.ContainsFunc(r.Checks, func(c health.Check) bool { return c.Code == "partitions" && c.State == health.OK })
		if noted != c.noted || noted && r.State != health.OK {
			t.Errorf("%s: %s with %v; want a note: %v", c.name, r.State, r.Checks, c.noted)
		}
	}
}
