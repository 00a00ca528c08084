package membership

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
)

func TestPlansWarnOfZones(t *testing.T) {
	const (
		loss  = "The cluster would not survive the loss of zone "
		nodes = ". To keep that protection, start a node in zone c or in a new zone."
		more  = ". To get that protection, start more nodes in the zones that have the fewest."
		odd   = ". That takes an odd number of replicas, at least 3."
	)
	add := func(zone string) []meta.JoinRequest {
		return []meta.JoinRequest{{UUID: "new", Name: "new", Zone: zone, Weight: 1}}
	}
	for _, tt := range []struct {
		name   string
		zones  string // of n1, n2…; "-" is none
		change meta.Change
		want   string
	}{
		{"a zone keeps a node", "abcabc", meta.Change{Drain: []string{"n3"}}, ""},
		{"the last node of a zone is drained", "ababc", meta.Change{Drain: []string{"n5"}}, loss + "a or b" + nodes},
		{"the last node of a zone is removed", "aabc", meta.Change{Remove: []string{"n4"}}, loss + "a" + nodes},
		{"the last node of a zone is replaced", "aabc", meta.Change{Add: add("c"), Remove: []string{"n4"}}, ""},
		{"one of four zones is removed", "abcd", meta.Change{Remove: []string{"n4"}}, ""},
		{"five replicas", "aabbc", meta.Change{Replicas: 5}, ""},
		{"five replicas on unequal zones", "aaabc", meta.Change{Replicas: 5}, loss + "a" + more},
		{"four replicas", "aabc", meta.Change{Replicas: 4}, loss + "a" + odd},
		{"two replicas", "abc", meta.Change{Replicas: 2}, loss + "a, b or c" + odd},
		{"two zones", "abab", meta.Change{Drain: []string{"n4"}}, ""},
		{"no zones", "----", meta.Change{Add: add(""), Drain: []string{"n4"}}, ""},
		{"a node without a zone is removed", "abc-", meta.Change{Remove: []string{"n4"}}, ""},
		{
			"a node without a zone is added", "abc", meta.Change{Add: add("")},
			"new would have no zone, but other nodes have one. The loss of a zone may then make keys unavailable. Give every node a --zone.",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var members []meta.Node
			for i, zone := range tt.zones {
				members = append(members, meta.Node{Name: fmt.Sprint("n", i+1), UUID: fmt.Sprint(i), Zone: strings.Trim(string(zone), "-"), Weight: 1})
			}
			now, err := meta.Bootstrap("c", 8, 3, members...)
			if err != nil {
				t.Fatal(err)
			}
			next, err := now.Preview(tt.change, func(ring.NodeID) bool { return true })
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(zoneWarnings(now, next), "\n"); got != tt.want {
				t.Errorf("\n got %s\nwant %s", got, tt.want)
			}
		})
	}
}
