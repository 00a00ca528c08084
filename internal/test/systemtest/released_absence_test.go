package systemtest

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
)

// absence describes a cluster of a release in which one member has been down for longer than --dead-after.
type absence struct {
	Member string `json:"member"`
	// Placement has the sorted names of each partition's nodes, from when the member was still up.
	Placement [][]string `json:"placement"`
	// State is the cluster state that the metadata group has stored without the member.
	State string `json:"state"`
}

// TestReleasedFormerPlacement shows that a member which went down under a release gets its partitions back from today's build, from
// 0.8.0 on. It needs no node, because the placement depends only on the cluster state.
func TestReleasedFormerPlacement(t *testing.T) {
	records, err := filepath.Glob(filepath.Join(releasedDir, "*", "absence.json"))
	if err != nil || len(records) == 0 {
		t.Fatalf("no state with an absent member in %s: %v", releasedDir, err)
	}
	for _, name := range records {
		var a absence
		readJSON(t, name, &a)
		if got := a.placementAfterReturn(t, a.decode(t)); !slices.EqualFunc(got, a.Placement, slices.Equal) {
			t.Errorf("%s: after the return of %s the placement is\n%v\nwant\n%v", name, a.Member, got, a.Placement)
		}
	}
}

func (a *absence) decode(t *testing.T) *meta.State {
	t.Helper()
	s, err := meta.Decode([]byte(a.State))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// placementAfterReturn returns the sorted names of each partition's nodes once the member is up again in s.
func (a *absence) placementAfterReturn(t *testing.T, s *meta.State) (placement [][]string) {
	t.Helper()
	id, err := s.Find(a.Member)
	if err != nil {
		t.Fatal(err)
	}
	if s, err = s.SetDown(id, false); err != nil {
		t.Fatalf("the return of %s: %v", a.Member, err)
	}
	for _, replicas := range s.Placement {
		var nodes []ring.NodeID
		for _, r := range replicas {
			nodes = append(nodes, r.Node())
		}
		placement = append(placement, slices.Sorted(slices.Values(s.Names(nodes))))
	}
	return placement
}

// writeAbsence kills one of five nodes of the released build, waits until the others have replaced it, and writes the absence to a file.
func writeAbsence(t *testing.T, name string) {
	f := fleet.New(t, 5)
	f.Use(fleet.Released(t), 0, 1, 2, 3, 4)
	f.Extra = []string{"--partitions", "16", "--dead-after", "10s"}
	c := f.StartAll()
	absent := f.Nodes[1]
	a := absence{Member: absent.Name}
	f.Eventually("no replica moves", func() bool {
		moves, err := c.Moves(t.Context())
		return err == nil && len(moves) == 0
	})
	before, err := c.Ring(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range before.Partitions {
		a.Placement = append(a.Placement, slices.Sorted(slices.Values(p.Replicas)))
	}
	absent.Kill()
	f.Eventually("the member has no replica", func() bool {
		now, err := c.Ring(t.Context())
		return err == nil && !slices.ContainsFunc(now.Partitions, func(p api.Partition) bool { return slices.Contains(p.Replicas, a.Member) })
	})
	if err := f.Nodes[0].Stop(); err != nil {
		t.Fatal(err)
	}
	a.State = storedClusterState(t, f.Nodes[0].Dir)
	forgetful := a.decode(t)
	forgetful.Former = nil
	if slices.EqualFunc(a.placementAfterReturn(t, forgetful), a.Placement, slices.Equal) {
		t.Fatal("the member gets its partitions back even without the former placement, so this state would prove nothing")
	}
	writeJSON(t, name, &a)
}

// storedClusterState returns the cluster state in the data directory of a stopped node.
func storedClusterState(t *testing.T, dir string) string {
	t.Helper()
	n := openStopped(t, dir)
	defer n.Close()
	view := n.Engine.View()
	defer view.Close()
	item, err := storage.Get(view, ring.MetaPartition, []byte(meta.Key))
	if err != nil {
		t.Fatalf("read the cluster state: %v", err)
	}
	return string(item.Value)
}
