package health_test

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/status/health"
)

func TestErrorsCountOnlyPartitionsWhoseVotersAreKnown(t *testing.T) {
	for assumed, want := range map[bool]string{
		false: "3 of 8 partitions are unavailable because n1 and n2 are down. Start n1 or n2. Either one makes all keys available",
		true:  "Some partitions are unavailable because n1 and n2 are down. Start n1 and n2. If their disks",
	} {
		f := cluster(6)
		stop(f, 0, 1)
		f.Partitions[3].Assumed = assumed
		if got := health.Unavailable(f); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestNothingIsRebuiltWithoutAMajority(t *testing.T) {
	for _, tt := range []struct {
		name   string
		placed []int // the partitions that were placed on running nodes; 0 has no majority
		want   string
	}{
		{"none is placed elsewhere", nil, "9 replicas are missing until they are back."},
		{"one without a majority", []int{0}, "9 replicas are missing until they are back."},
		{"and one with a majority", []int{0, 1}, "Their replicas are being rebuilt on other nodes: 1 is to come."},
	} {
		f := cluster(6)
		stop(f, 0, 1)
		for _, p := range tt.placed {
			f.Partitions[p].Target = []int{2, 3, 4}
		}
		if p := health.Judge(f).Problems[1]; p.Code != "node_down" || p.Effect != tt.want {
			t.Errorf("%s: %s: %q, want %q", tt.name, p.Code, p.Effect, tt.want)
		}
	}
}
