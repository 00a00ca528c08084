package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/load/admission"
)

// damage damages the replicas of partition 0 on some nodes.
func damage(f *health.Facts, nodes ...int) {
	f.Partitions[0].Damaged = nodes
	for _, i := range nodes {
		f.Nodes[i].Figures.DamagedReplicas++
	}
}

func TestWhatCountsAsACopy(t *testing.T) {
	for name, c := range map[string]struct {
		nodes     int
		change    func(f *health.Facts)
		say, omit []string
	}{
		"the only healthy replica is down": {
			3, func(f *health.Facts) { stop(f, 2); damage(f, 0, 1) },
			[]string{"1 partition has no healthy replica that runs", "Start n3 with its data directory. Don't remove it", "14 of 24"},
			[]string{"no data is lost", "All keys are available", "remove n3", "only 0"},
		},
		"and the others are halted": {
			3, func(f *health.Facts) { stop(f, 2); damage(f, 0, 1); f.Partitions[0].Leader = -1 },
			[]string{"1 of 8 partitions has no leader, and the replicas that run are damaged", "Start n3"},
			[]string{"Wait a few seconds", "remove n3"},
		},
		"one healthy replica runs": {
			3, func(f *health.Facts) { stop(f, 2); damage(f, 0) },
			[]string{"no data is lost", "1 partition has only 1 replica left", "remove n3"}, nil,
		},
		"one replica is damaged": {
			3, func(f *health.Facts) { damage(f, 0) },
			[]string{"{replicas warning 23 of 24}", "damaged_replicas"}, []string{"few_replicas"},
		},
		"a copy does not fit": {
			3, func(f *health.Facts) { f.Partitions[0].Voters, f.Nodes[2].LacksForCopies = []int{0, 1}, 3e8 },
			[]string{"The disk of n3 lacks 300 MB to receive a replica", "wait for disk space on n3"}, []string{"being copied"},
		},
		"a large replica is received": {
			3, func(f *health.Facts) {
				f.Partitions[0].Voters = []int{0, 1}
				f.Copies = []health.Copy{{Partition: 1, Node: 1, Total: 1e8}, {Node: 2, Done: 4e9, Total: 1e10, SecondsLeft: 480}}
			},
			[]string{"n3 has received 40 % of partition 0 (10 GB), about 8 minutes left."}, []string{"slowed", "partition 1"},
		},
		"it is larger than its estimate": {
			3, func(f *health.Facts) {
				f.Partitions[0].Voters = []int{0, 1}
				f.Copies = []health.Copy{{Node: 2, Done: 4e9, Total: 4e9, SecondsLeft: 120}}
			},
			[]string{"n3 has received 4.0 GB of partition 0."}, []string{"100 %", "left."},
		},
		"a repair is installed": {
			3, func(f *health.Facts) {
				damage(f, 0)
				f.Copies = []health.Copy{{Phase: health.Installing, Done: 9e9, Total: 1e10}}
			},
			[]string{"n1 has installed 90 % of partition 0 (10 GB)."}, nil,
		},
		"a repair goes on after a restart": {
			3, func(f *health.Facts) { f.Partitions[0].Damaged = []int{0} },
			[]string{"1 partition has fewer than 3 replicas"}, []string{"All is well"},
		},
		"writes wait for a replay": {
			3, func(f *health.Facts) {
				f.Partitions[0].Behind = []int{2}
				f.Copies = []health.Copy{{Node: 2, Phase: health.Replaying, Paced: true}}
			},
			[]string{"n3 has a copy of partition 0, and catches up", "Writes to that partition are slowed"}, []string{"All is well"},
		},
		"writes have queued for a copy that has just ended": {
			3, func(f *health.Facts) {
				f.WritesPaced = true
				f.Nodes[0].Figures.Saturation = &admission.Saturation{Lasted: time.Minute}
			},
			[]string{"All is well"}, []string{"saturated"},
		},
		"two sick nodes": {
			5, func(f *health.Facts) {
				f.Nodes[0].Sick, f.Nodes[1].Sick = &health.Sickness{Deposed: 3}, &health.Sickness{Deposed: 3}
			},
			[]string{"All clients wait for it in 3 of 8 partitions"}, []string{"only its own clients"},
		},
		"one of them is on probation": {
			5, func(f *health.Facts) {
				f.Nodes[0].Sick, f.Nodes[1].Sick = &health.Sickness{Deposed: 3}, &health.Sickness{Deposed: 3, Probation: time.Second}
			},
			nil, []string{"All clients wait"},
		},
		"a sick node and one that is down": {
			3, func(f *health.Facts) { stop(f, 2); f.Nodes[0].Sick = &health.Sickness{Deposed: 3} },
			[]string{"All clients wait for it in 8 of 8 partitions"}, []string{"only its own clients"},
		},
	} {
		f := cluster(c.nodes)
		c.change(f)
		text := fmt.Sprint(health.Judge(f))
		for _, s := range c.say {
			if !strings.Contains(text, s) {
				t.Errorf("%s: the report lacks %q: %s", name, s, text)
			}
		}
		for _, s := range c.omit {
			if strings.Contains(text, s) {
				t.Errorf("%s: the report says %q: %s", name, s, text)
			}
		}
	}
}
