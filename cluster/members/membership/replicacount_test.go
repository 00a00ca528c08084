package membership

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
)

type figures = map[ring.NodeID]*health.Figures

// change has 8 partitions and a healthy node for each letter of zones, with room for 1,000 bytes. The nodes of markedDown have been
// dead for long.
func change(t *testing.T, zones string, from, to int, markedDown ...ring.NodeID) countChange {
	t.Helper()
	c := countChange{Figures: figures{}}
	var nodes []meta.Node
	for i, zone := range zones {
		nodes = append(nodes, meta.Node{Name: fmt.Sprint("n", i+1), Zone: string(zone), Weight: 1})
		c.Figures[ring.NodeID(i+1)] = &health.Figures{DiskFree: 1500, DiskReserve: 500}
	}
	must := func(s *meta.State, err error) *meta.State {
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	c.Now = must(meta.Bootstrap("c", 8, from, nodes...))
	for _, id := range markedDown {
		c.Now = must(c.Now.SetDown(id, true))
		delete(c.Figures, id)
	}
	c.Next = must(c.Now.SetReplicas(to))
	return c
}

func TestCheck(t *testing.T) {
	for _, tt := range []struct {
		name       string
		from, to   int
		markedDown []ring.NodeID
		sick       figures
		want       string // in the refusal; "": none
	}{
		{name: "more", from: 3, to: 5},
		{name: "fewer", from: 5, to: 1},
		{name: "more with a node down", from: 3, to: 5, sick: figures{4: nil}, want: "down or do not answer: n4."},
		{name: "fewer with two nodes down", from: 5, to: 3, sick: figures{2: nil, 5: nil}, want: "n2, n5."},
		{name: "more than run", from: 3, to: 5, markedDown: []ring.NodeID{4}, want: "down or do not answer: n4."},
		{name: "fewer, without the dead node", from: 5, to: 3, markedDown: []ring.NodeID{4}},
		{name: "more with a full disk", from: 3, to: 5, sick: figures{1: {DiskLevel: 1}}, want: "disk space: n1."},
		{name: "fewer with a full disk", from: 5, to: 3, sick: figures{1: {DiskLevel: 1}}},
		{name: "damage", from: 3, to: 1, sick: figures{3: {DamagedReplicas: 1}}, want: "damaged replicas: n3."},
		{name: "unequal replicas", from: 3, to: 1, sick: figures{3: {UnequalPartitions: []int{2}}}, want: "not equal"},
	} {
		c := change(t, "aaaaa", tt.from, tt.to, tt.markedDown...)
		for id, f := range tt.sick {
			c.Figures[id] = f
		}
		err := c.Check()
		if errors.Is(err, meta.ErrReplicasRefused) != (tt.want != "") || !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
	}
}

// Copies have filled the disks, so that a damaged replica cannot be repaired. A lower number is the way out.
func TestFullAndDamagedNodesDoNotForbidToEndMoves(t *testing.T) {
	c := change(t, "aaa", 3, 1)
	c.Figures[1], c.EndsMoves = &health.Figures{DiskLevel: 1, DamagedReplicas: 1}, true
	if err := c.Check(); err != nil {
		t.Error(err)
	}
}

func TestWarnings(t *testing.T) {
	for _, tt := range []struct {
		zones    string
		from, to int
		bytes    int64  // of each partition
		want     string // in the first warning; "": none
	}{
		{"aaaaa", 3, 5, 10, ""},
		{"aaaaa", 3, 5, 500, "n1 would receive more data"},
		{"aaaaa", 5, 3, 500, ""},
		{"aaaaa", 3, 4, 10, "no more failed nodes than 3"},
		{"aaaaa", 3, 2, 10, "both of 2"},
		{"aaaaa", 3, 1, 10, "one replica"},
	} {
		got := change(t, tt.zones, tt.from, tt.to).Warnings(func(ring.PartitionID) int64 { return tt.bytes })
		if (len(got) > 0) != (tt.want != "") || len(got) > 0 && !strings.Contains(got[0], tt.want) {
			t.Errorf("%+v: %q", tt, got)
		}
	}
}
