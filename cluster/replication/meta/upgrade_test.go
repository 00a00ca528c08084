package meta_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// upgrading is a cluster of three members with its Upgrade.
type upgrading struct {
	t *testing.T
	s *meta.State
	u *meta.Upgrade
}

func newUpgrading(t *testing.T) *upgrading {
	s, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: "a", Name: "a", Weight: 1})
	for _, name := range []string{"b", "c"} {
		if err != nil {
			t.Fatal(err)
		}
		s, _, err = s.Admit(meta.JoinRequest{UUID: name, Name: name, Weight: 1}, func(ring.NodeID) bool { return true })
	}
	if err != nil {
		t.Fatal(err)
	}
	up := &upgrading{t, s, &meta.Upgrade{}}
	for id := range ring.NodeID(3) {
		up.start(id + 1)
	}
	return up
}

// start starts a member's next incarnation.
func (up *upgrading) start(id ring.NodeID) uint64 {
	up.t.Helper()
	s, number, err := up.s.StartIncarnation(id, "run")
	if err != nil {
		up.t.Fatal(err)
	}
	up.s = s
	return number
}

// upgrade restarts a member with the newest build.
func (up *upgrading) upgrade(id ring.NodeID) {
	up.t.Helper()
	u, err := up.u.Record(meta.Build{Node: id, Incarnation: up.start(id), Newest: feature.Newest})
	if err != nil {
		up.t.Fatal(err)
	}
	up.u = u
}

func (up *upgrading) advance(waiting bool, want meta.Step) {
	up.t.Helper()
	step, next := up.u.Advance(up.s, waiting)
	if step != want {
		up.t.Fatalf("step %d, want %d (%+v)", step, want, up.u)
	}
	if next != nil {
		up.u = next
	}
}

func TestLevelRisesAfterTheWait(t *testing.T) {
	up := newUpgrading(t)
	up.upgrade(1)
	up.upgrade(2)
	up.advance(false, meta.StepNone)
	if _, err := up.u.Finish(up.s); err == nil || err.(*meta.OldBuildsError).Nodes[0] != "c" || !err.(*meta.OldBuildsError).Unrecorded {
		t.Errorf("finished while c runs the first release: %v", err)
	}
	if names := up.u.WaitsFor(up.s); !slices.Equal(names, []string{"c"}) {
		t.Errorf("the level waits for %v, want c", names)
	}
	up.upgrade(3)
	up.advance(false, meta.StepBeginWait)
	up.advance(true, meta.StepNone)
	if up.u.Level != 0 {
		t.Fatal("the level rose before the wait was over")
	}
	up.advance(false, meta.StepWrite)
	if up.u.Level != feature.Newest {
		t.Fatalf("level %d, want %d", up.u.Level, feature.Newest)
	}
	up.advance(false, meta.StepNone)
	up.start(2)
	if names := up.u.WaitsFor(up.s); len(names) > 0 {
		t.Errorf("the newest level waits for %v, which has not recorded its build since its start", names)
	}
}

// A member that returns to the old build records nothing at its start, so the level does not rise.
func TestDowngradeStopsRise(t *testing.T) {
	up := newUpgrading(t)
	for id := range ring.NodeID(3) {
		up.upgrade(id + 1)
	}
	up.advance(false, meta.StepBeginWait)
	up.start(2)
	up.advance(true, meta.StepWrite) // cancels the wait
	up.advance(false, meta.StepNone)
	if level, least := up.u.Possible(up.s); level != 0 || !slices.Equal(least, []string{"b"}) {
		t.Errorf("possible level is %d because of %v, want 0 because of b", level, least)
	}
	up.upgrade(2)
	up.advance(false, meta.StepBeginWait) // a new wait
}

func TestHoldStopsRise(t *testing.T) {
	up := newUpgrading(t)
	for id := range ring.NodeID(3) {
		up.upgrade(id + 1)
	}
	up.advance(false, meta.StepBeginWait)
	up.u.Hold = true
	up.advance(false, meta.StepWrite)
	up.advance(false, meta.StepNone)
	u, err := up.u.Finish(up.s)
	if err != nil || u.Level != feature.Newest || u.Hold {
		t.Errorf("Finish despite Hold: %+v %v", u, err)
	}
	if _, err := u.Finish(up.s); !errors.Is(err, meta.ErrNoChange) {
		t.Errorf("finished twice: %v", err)
	}
}

// A cluster is upgraded by adding a node with the new build, and removing the old one. It is no new cluster, so it waits.
func TestLevelWaitsAfterAllNodesWereReplaced(t *testing.T) {
	s := &meta.State{Nodes: []meta.Node{{ID: 1, State: meta.Left, Incarnation: 5}, {ID: 2, State: meta.Active, Incarnation: 1}}}
	u := &meta.Upgrade{Level: 4, Builds: []meta.Build{{Node: 2, Incarnation: 1, Newest: feature.Newest}}}
	if step, next := u.Advance(s, false); step != meta.StepBeginWait {
		t.Errorf("the level goes from 4 to %d without a wait", next.Level)
	}
}
