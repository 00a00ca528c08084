package meta_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/memdb"
)

// history is the current State after many random changes, and everything that must never be reused.
type history struct {
	s      *meta.State
	uuids  int
	placed map[string]uint32 // by partition and replica ID: epoch at which it was last placed
}

func encode(t *rapid.T, s *meta.State) []byte {
	b, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// change applies a change and checks the invariants of all changes.
func (h *history) change(t *rapid.T, what string, fn func(*meta.State) (*meta.State, error)) error {
	before := encode(t, h.s)
	next, err := fn(h.s)
	if !bytes.Equal(before, encode(t, h.s)) {
		t.Fatalf("%s changed the State that it was given", what)
	}
	if err != nil {
		return err
	}
	old := h.s
	h.s = next
	if next.Epoch <= old.Epoch {
		t.Fatalf("%s: epoch %d after %d", what, next.Epoch, old.Epoch)
	}
	h.checkNodes(t, old)
	h.checkPlacement(t, old)
	h.checkMeta(t)
	h.checkMetaZones(t)
	decoded, err := meta.Decode(encode(t, next))
	if err != nil || !bytes.Equal(encode(t, decoded), encode(t, next)) {
		t.Fatalf("round trip: %v", err)
	}
	return nil
}

// checkNodes checks that IDs are never reused, no node disappears, left is final, and names of members are unique.
func (h *history) checkNodes(t *rapid.T, old *meta.State) {
	names := make(map[string]bool)
	for i, n := range h.s.Nodes {
		if i > 0 && n.ID <= h.s.Nodes[i-1].ID || n.ID > h.s.LastNode {
			t.Fatalf("node %d after %d, last %d", n.ID, h.s.Nodes[max(i-1, 0)].ID, h.s.LastNode)
		}
		if i >= len(old.Nodes) && n.ID <= old.LastNode {
			t.Fatalf("node number %d was given before", n.ID)
		}
		if i < len(old.Nodes) && (old.Nodes[i].ID != n.ID || old.Nodes[i].UUID != n.UUID || old.Nodes[i].Meta != n.Meta) {
			t.Fatalf("node %v became %v", old.Nodes[i], n)
		}
		if i < len(old.Nodes) && n.Incarnation < old.Nodes[i].Incarnation {
			t.Fatalf("node %d: incarnation %d after %d", n.ID, n.Incarnation, old.Nodes[i].Incarnation)
		}
		if i < len(old.Nodes) && old.Nodes[i].State == meta.Left && n.State != meta.Left {
			t.Fatalf("node %d came back", n.ID)
		}
		if n.State == meta.Left {
			continue
		}
		if names[n.Name] {
			t.Fatalf("two members are named %s", n.Name)
		}
		names[n.Name] = true
	}
}

// checkPlacement checks that a partition's replicas are on different members, that a replica which stays keeps its ID, and that a
// new one has a new ID.
func (h *history) checkPlacement(t *rapid.T, old *meta.State) {
	present := make(map[ring.NodeID]bool)
	for _, n := range h.s.Present() {
		present[n.ID] = true
	}
	for p, ids := range h.s.Placement {
		nodes := make(map[ring.NodeID]bool)
		for _, id := range ids {
			if !present[id.Node()] || nodes[id.Node()] {
				t.Fatalf("partition %d: replicas %v, members %v", p, ids, slices.Sorted(maps.Keys(present)))
			}
			nodes[id.Node()] = true
			key := fmt.Sprint(p, "/", id)
			kept := slices.Contains(old.Placement[p], id)
			if _, before := h.placed[key]; before != kept {
				t.Fatalf("partition %d: replica %v: placed before %t, kept %t", p, id, before, kept)
			}
			h.placed[key] = h.s.Epoch
		}
		for _, n := range h.s.Nodes {
			if n.State == meta.Draining && nodes[n.ID] {
				t.Fatalf("partition %d: a replica on node %d, which drains", p, n.ID)
			}
		}
		if want := min(h.s.Replicas, len(present)); len(ids) > want || len(ids) == 0 {
			t.Fatalf("partition %d has %d replicas, %d members, N %d", p, len(ids), len(present), h.s.Replicas)
		}
	}
}

// checkMetaZones checks that no member that is up could take the vote of another, and spread the metadata voters more evenly.
func (h *history) checkMetaZones(t *rapid.T) {
	voters := make(map[string]int)
	for _, n := range h.staying() {
		if slices.Contains(h.s.MetaVoters, n.Meta) {
			voters[n.Zone]++
		}
	}
	for _, n := range h.staying() {
		if !n.Down && !slices.Contains(h.s.MetaVoters, n.Meta) && slices.Max(slices.Collect(maps.Values(voters))) > voters[n.Zone]+1 {
			t.Fatalf("the metadata voters by zone are %v, but node %d in zone %q has no vote", voters, n.ID, n.Zone)
		}
	}
}

// checkMeta checks that the metadata group has a replica on every member, and N voters if there are N members that do not drain.
// Choosing the voters again changes nothing.
func (h *history) checkMeta(t *rapid.T) {
	target := h.s.MetaTarget()
	have := slices.Sorted(slices.Values(append(slices.Clone(target.Voters), target.Learners...)))
	var want []replica.ID
	for _, n := range h.s.Present() {
		want = append(want, n.Meta)
	}
	if slices.Sort(want); !slices.Equal(have, want) {
		t.Fatalf("metadata replicas %v, members have %v", have, want)
	}
	if stay := h.staying(); len(target.Voters) != min(h.s.Replicas, len(stay)) {
		t.Fatalf("%d metadata voters of %d members, N %d", len(target.Voters), len(stay), h.s.Replicas)
	}
	if next, err := h.s.SpreadMetaVoters(); !errors.Is(err, meta.ErrNoChange) {
		t.Fatalf("metadata voters %v are not settled: %+v, %v", target.Voters, next, err)
	}
}

func TestInvariantsOfChanges(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		s, err := meta.Bootstrap("c", 1<<rapid.IntRange(0, 4).Draw(t, "log2(Q)"), rapid.IntRange(1, 4).Draw(t, "N"),
			meta.Node{UUID: "u0", Name: "n0", Weight: 1})
		if err != nil {
			t.Fatal(err)
		}
		h := &history{s: s, uuids: 1, placed: make(map[string]uint32)}
		for p, ids := range s.Placement {
			h.placed[fmt.Sprint(p, "/", ids[0])] = s.Epoch
		}
		t.Repeat(map[string]func(*rapid.T){
			"join":     h.join,
			"move":     h.move,
			"begin":    h.begin,
			"forget":   h.forget,
			"activate": h.activate,
			"down":     h.down,
			"drain":    h.drain,
			"undrain":  h.undrain,
			"leave":    h.leave,
			"replace":  h.replace,
			"replicas": h.setReplicas,
		})
	})
}

// setReplicas changes N. That needs as many members that do not drain, unless it is the present number.
func (h *history) setReplicas(t *rapid.T) {
	n := rapid.IntRange(1, 5).Draw(t, "N")
	var want error
	switch {
	case n == h.s.Replicas:
		want = meta.ErrNoChange
	case n > len(h.staying()):
		want = meta.ErrReplicasRefused
	}
	err := h.change(t, "set replicas", func(s *meta.State) (*meta.State, error) { return s.SetReplicas(n) })
	if !errors.Is(err, want) || err == nil && (h.s.Replicas != n || len(h.s.Placement[0]) != n) {
		t.Fatalf("%d replicas: %v, want %v; placed: %v", n, err, want, h.s.Placement)
	}
}

func never(ring.NodeID) bool  { return false }
func always(ring.NodeID) bool { return true }

func (h *history) admission(name string) meta.JoinRequest {
	h.uuids++
	return meta.JoinRequest{UUID: fmt.Sprintf("u%d", h.uuids), Name: name, Weight: 1}
}

func (h *history) join(t *rapid.T) {
	if len(h.s.Present()) > 6 {
		t.Skip("full")
	}
	a := h.admission(fmt.Sprintf("n%d", h.uuids+1))
	a.Weight = rapid.Uint32Range(1, 4).Draw(t, "weight")
	a.Zone = rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "zone")
	h.must(t, "join", func(s *meta.State) (*meta.State, error) {
		next, n, err := s.Admit(a, always)
		if err == nil && (n.State != meta.Joining || n.UUID != a.UUID) {
			t.Fatalf("admitted as %v", n)
		}
		return next, err
	})
}

// move restarts a member with other addresses and weight. A repeated request changes nothing.
func (h *history) move(t *rapid.T) {
	n := rapid.SampledFrom(h.s.Nodes).Draw(t, "node")
	a := meta.JoinRequest{
		UUID: n.UUID, Name: n.Name, HTTP: rapid.SampledFrom([]string{"a:1", "b:2"}).Draw(t, "http"), Weight: rapid.Uint32Range(1, 3).Draw(t, "weight"),
	}
	admit := func(s *meta.State) (*meta.State, error) {
		next, _, err := s.Admit(a, always)
		return next, err
	}
	err := h.change(t, "move", admit)
	if n.State == meta.Left {
		if !errors.Is(err, meta.ErrLeft) {
			t.Fatalf("a node that left: %v", err)
		}
		return
	}
	if err != nil && !errors.Is(err, meta.ErrNoChange) {
		t.Fatal(err)
	}
	if err := h.change(t, "move", admit); !errors.Is(err, meta.ErrNoChange) {
		t.Fatalf("repeated request: %v", err)
	}
}

// begin starts a member's next incarnation.
func (h *history) begin(t *rapid.T) {
	n := rapid.SampledFrom(h.s.Nodes).Draw(t, "node")
	var given uint64
	err := h.change(t, "begin", func(s *meta.State) (next *meta.State, err error) {
		next, given, err = s.StartIncarnation(n.ID, "r")
		return next, err
	})
	if n.State == meta.Left {
		if !errors.Is(err, meta.ErrLeft) {
			t.Fatalf("a node that left: %v", err)
		}
		return
	}
	if now, _ := h.s.Node(n.ID); err != nil || given != n.Incarnation+1 || now.Incarnation != given {
		t.Fatalf("incarnation %d after %d, in the State %d, %v", given, n.Incarnation, now.Incarnation, err)
	}
}

// forget records forgotten incarnations: never the current one, and never fewer than before.
func (h *history) forget(t *rapid.T) {
	n := rapid.SampledFrom(h.s.Nodes).Draw(t, "node")
	first := rapid.Uint64Range(0, n.Incarnation+2).Draw(t, "first")
	err := h.change(t, "forget", func(s *meta.State) (*meta.State, error) { return s.SetForgotten(n.ID, first) })
	dead := n.Incarnation
	if n.State == meta.Left {
		dead++
	}
	now, _ := h.s.Node(n.ID)
	switch {
	case first > dead && !errors.Is(err, meta.ErrAlive):
		t.Fatalf("incarnation %d of %d: %v", first, n.Incarnation, err)
	case first <= dead && first <= n.ForgottenBelow && !errors.Is(err, meta.ErrNoChange):
		t.Fatalf("nothing to change: %v", err)
	case first <= dead && first > n.ForgottenBelow && (err != nil || now.ForgottenBelow != first):
		t.Fatalf("forgotten below %d, want %d: %v", now.ForgottenBelow, first, err)
	}
}

func (h *history) activate(t *rapid.T) {
	n := rapid.SampledFrom(h.s.Nodes).Draw(t, "node")
	err := h.change(t, "activate", func(s *meta.State) (*meta.State, error) { return s.Activate(n.ID) })
	if (err == nil) != (n.State == meta.Joining) {
		t.Fatalf("activate a node that is %s: %v", n.State, err)
	}
}

func (h *history) down(t *rapid.T) {
	n := rapid.SampledFrom(h.s.Nodes).Draw(t, "node")
	down := rapid.Bool().Draw(t, "down")
	err := h.change(t, "down", func(s *meta.State) (*meta.State, error) { return s.SetDown(n.ID, down) })
	switch {
	case n.State == meta.Left && !errors.Is(err, meta.ErrLeft):
		t.Fatalf("a node that left: %v", err)
	case n.State != meta.Left && n.Down == down && !errors.Is(err, meta.ErrNoChange):
		t.Fatalf("nothing to change: %v", err)
	case n.State != meta.Left && n.Down != down && err != nil:
		t.Fatal(err)
	}
}

// staying returns the members that do not drain. There must be at least one.
func (h *history) staying() []meta.Node {
	return slices.DeleteFunc(h.s.Present(), func(n meta.Node) bool { return n.State == meta.Draining })
}

// drain drains or removes a member. That is refused if no other member is up.
func (h *history) drain(t *rapid.T) {
	n := rapid.SampledFrom(h.s.Nodes).Draw(t, "node")
	remove := rapid.Bool().Draw(t, "remove")
	others := slices.ContainsFunc(h.staying(), func(o meta.Node) bool { return o.ID != n.ID && !o.Down })
	err := h.change(t, "drain", func(s *meta.State) (*meta.State, error) {
		if remove {
			return s.Remove(n.ID)
		}
		return s.Drain(n.ID)
	})
	now, _ := h.s.Node(n.ID)
	want := error(nil)
	switch {
	case n.State == meta.Left && !remove:
		want = meta.ErrLeft
	case n.State == meta.Left:
		want = meta.ErrNoChange
	case n.State == meta.Draining && (n.Removing || !remove):
		want = meta.ErrNoChange
	case !others:
		want = meta.ErrLastNode
	case now.State != meta.Draining || now.Removing != (n.Removing || remove):
		t.Fatalf("it is %s, removing %t", now.State, now.Removing)
	}
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

// undrain cancels a drain.
func (h *history) undrain(t *rapid.T) {
	n := rapid.SampledFrom(h.s.Nodes).Draw(t, "node")
	err := h.change(t, "undrain", func(s *meta.State) (*meta.State, error) { return s.Undrain(n.ID) })
	now, _ := h.s.Node(n.ID)
	if (err == nil) != (n.State == meta.Draining) || err == nil && (now.State != meta.Joining || now.Removing) {
		t.Fatalf("a node that was %s is %s, %v", n.State, now.State, err)
	}
}

// leave ends the membership of a node after Remove, and of no other.
func (h *history) leave(t *rapid.T) {
	n := rapid.SampledFrom(h.s.Nodes).Draw(t, "node")
	err := h.change(t, "leave", func(s *meta.State) (*meta.State, error) { return s.Leave(n.ID) })
	if now, _ := h.s.Node(n.ID); (err == nil) != n.Removing || (now.State == meta.Left) != (n.Removing || n.State == meta.Left) {
		t.Fatalf("a node that was %s, removing %t, is %s: %v", n.State, n.Removing, now.State, err)
	}
}

// replace adds a new node with the name of a member. That is refused while the member is alive.
func (h *history) replace(t *rapid.T) {
	old := rapid.SampledFrom(h.s.Present()).Draw(t, "node")
	a := h.admission(old.Name)
	admit := func(alive func(ring.NodeID) bool) func(*meta.State) (*meta.State, error) {
		return func(s *meta.State) (*meta.State, error) {
			next, _, err := s.Admit(a, alive)
			return next, err
		}
	}
	if err := h.change(t, "replace", admit(always)); !errors.Is(err, meta.ErrNameTaken) {
		t.Fatalf("the name of a live member: %v", err)
	}
	h.must(t, "replace", admit(never))
	if n, _ := h.s.Node(old.ID); n.State != meta.Left {
		t.Fatalf("the old member is %s", n.State)
	}
}

func (h *history) must(t *rapid.T, what string, fn func(*meta.State) (*meta.State, error)) {
	if err := h.change(t, what, fn); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

func TestAdmitRefusesAnotherCluster(t *testing.T) {
	s, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: "u", Name: "a", Weight: 1})
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = s.Admit(meta.JoinRequest{ClusterID: "d", UUID: "v", Name: "b", Weight: 1}, always)
	if !errors.Is(err, meta.ErrWrongCluster) {
		t.Fatalf("got %v", err)
	}
}

func TestUnknownNode(t *testing.T) {
	s, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: "u", Name: "a", Weight: 1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Activate(9); !errors.Is(err, meta.ErrUnknownNode) {
		t.Errorf("activate: %v", err)
	}
	if _, err := s.SetDown(9, true); !errors.Is(err, meta.ErrUnknownNode) {
		t.Errorf("set down: %v", err)
	}
}

// A change that was computed from an old State is refused by the compare-and-set.
func TestConcurrentChanges(t *testing.T) {
	s, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: "u", Name: "a", Weight: 1})
	if err != nil {
		t.Fatal(err)
	}
	e := memdb.New()
	v := e.View()
	defer v.Close()
	part, err := storage.OpenPartition(v, ring.MetaPartition)
	if err != nil {
		t.Fatal(err)
	}
	b := e.Batch()
	defer b.Discard()
	index := uint64(0)
	put := func(s *meta.State, cond command.Condition) command.Result {
		t.Helper()
		value, err := s.Encode()
		if err != nil {
			t.Fatal(err)
		}
		index++
		cmd := command.Append(nil, &command.Command{Kind: command.KindPut, Key: []byte(meta.Key), Value: value, Cond: cond})
		res, err := part.Apply(b, index, 1, cmd)
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	version := put(s, command.Condition{}).Version
	seen := command.Condition{IfMatch: []command.Version{version}}
	one, _, err1 := s.Admit(meta.JoinRequest{UUID: "v", Name: "b", Weight: 1}, always)
	two, _, err2 := s.Admit(meta.JoinRequest{UUID: "w", Name: "b", Weight: 1}, always)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	if res := put(one, seen); res.Status != command.StatusReplaced {
		t.Fatalf("the first: %v", res.Status)
	}
	if res := put(two, seen); res.Status != command.StatusConditionFailed {
		t.Fatalf("the second: %v", res.Status)
	}
}
