package leaders_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

type (
	placement = [][]ring.NodeID
	weights   = map[ring.NodeID]uint32
)

type on ring.NodeID

func (n on) Node() ring.NodeID { return ring.NodeID(n) }

func TestRank(t *testing.T) {
	for name, c := range map[string]struct {
		advice leaders.Advice
		want   []on
	}{
		"no advice":               {leaders.Advice{}, []on{1, 2, 3}},
		"a sick node":             {leaders.Advice{Sick: []ring.NodeID{1}}, []on{2, 3, 1}},
		"all are sick":            {leaders.Advice{Sick: []ring.NodeID{1, 2, 3}}, []on{1, 2, 3}},
		"moved":                   {leaders.Advice{Moved: leaders.Moved{7: 3, 8: 2}}, []on{3, 1, 2}},
		"moved to no replica":     {leaders.Advice{Moved: leaders.Moved{7: 4}}, []on{1, 2, 3}},
		"health goes before load": {leaders.Advice{Sick: []ring.NodeID{2}, Moved: leaders.Moved{7: 2}}, []on{1, 3, 2}},
	} {
		placed := []on{1, 2, 3}
		if got := leaders.Rank(c.advice, 7, placed); !slices.Equal(got, c.want) || !slices.IsSorted(placed) {
			t.Errorf("%s: got %v, want %v; the placement is %v", name, got, c.want, placed)
		}
	}
}

func TestBalance(t *testing.T) {
	three := placement{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}, {1, 3, 2}, {2, 1, 3}, {3, 2, 1}}
	equal := weights{1: 1, 2: 1, 3: 1}
	for name, c := range map[string]struct {
		placement    placement
		weights      weights
		load         []float64
		before, want leaders.Moved
	}{
		"an even load":             {three, equal, []float64{100, 110, 90, 120, 100, 80}, nil, nil},
		"no load":                  {three, equal, make([]float64, 6), nil, nil},
		"little load":              {three, equal, []float64{20, 0, 0, 20, 0, 0}, nil, nil},
		"one busy partition":       {three, equal, []float64{9000, 10, 10, 10, 10, 10}, nil, nil},
		"two busy partitions":      {three, equal, []float64{500, 50, 10, 500, 50, 10}, nil, leaders.Moved{0: 3}},
		"the idlest node is sick":  {three, weights{1: 1, 2: 1}, []float64{500, 50, 10, 500, 50, 10}, nil, leaders.Moved{0: 2}},
		"a heavier node":           {three, weights{1: 2, 2: 1, 3: 1}, []float64{200, 100, 100, 200, 100, 100}, nil, nil},
		"one replica":              {placement{{1}, {1}, {2}}, equal, []float64{500, 500, 0}, nil, nil},
		"no node can lead":         {three, nil, []float64{500, 50, 10, 500, 50, 10}, leaders.Moved{0: 3}, nil},
		"the load has ended":       {three, equal, []float64{1, 0, 0, 1, 0, 0}, leaders.Moved{0: 3}, nil},
		"the load is even again":   {three, equal, []float64{100, 100, 100, 100, 100, 100}, leaders.Moved{0: 3}, nil},
		"between the limits: away": {three, equal, []float64{20, 45, 45, 100, 45, 45}, leaders.Moved{0: 3}, leaders.Moved{0: 3}},
		"between the limits: home": {three, equal, []float64{20, 45, 45, 100, 45, 45}, nil, nil},
		"its replica has moved":    {three, equal, []float64{20, 45, 45, 100, 45, 45}, leaders.Moved{0: 4}, nil},
		"a neighbour makes room": {
			placement{{1, 2}, {1, 2}, {2, 3}, {3, 2}}, equal, []float64{100, 100, 100, 0}, nil, leaders.Moved{0: 2, 2: 3},
		},
	} {
		if got := leaders.Balance(leaders.Cluster{Placement: c.placement, Weights: c.weights, Load: c.load}, c.before); !maps.Equal(got, c.want) {
			t.Errorf("%s: moved %v, want %v", name, got, c.want)
		}
	}
}

func TestPlannerIgnoresBursts(t *testing.T) {
	calm, burst := []float64{10, 10}, []float64{900, 900}
	var planner leaders.Planner
	var moved leaders.Moved
	var got []int
	for _, load := range [][]float64{burst, burst, calm, burst, burst, burst, calm, burst, calm, calm, calm} {
		moved = planner.Step(leaders.Cluster{Placement: placement{{1, 2}, {1, 2}}, Weights: weights{1: 1, 2: 1}, Load: load}, moved)
		got = append(got, len(moved))
	}
	if want := []int{0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 0}; !slices.Equal(got, want) {
		t.Errorf("moved partitions after each step: %v, want %v", got, want)
	}
}

func drawCluster(t *rapid.T) leaders.Cluster {
	nodes := []ring.NodeID{1, 2, 3, 4, 5, 6, 7, 8}[:rapid.IntRange(1, 8).Draw(t, "nodes")]
	replicas := min(len(nodes), rapid.SampledFrom([]int{1, 2, 3, 5}).Draw(t, "replicas"))
	c := leaders.Cluster{Weights: make(weights)}
	for _, id := range nodes {
		c.Weights[id] = rapid.SampledFrom([]uint32{1, 1, 1, 1, 3, 0}).Draw(t, "weight")
	}
	for range rapid.IntRange(1, 40).Draw(t, "partitions") {
		c.Placement = append(c.Placement, rapid.Permutation(nodes).Draw(t, "nodes of a partition")[:replicas])
	}
	c.Load = drawLoad(t, len(c.Placement))
	return c
}

func drawLoad(t *rapid.T, partitions int) []float64 {
	load := rapid.OneOf(rapid.Just(0.0), rapid.Float64Range(1, 30), rapid.Float64Range(30, 2000))
	return rapid.SliceOfN(load, partitions, partitions).Draw(t, "load")
}

// From the result of any earlier load, one call is enough. It names only replicas that can lead.
func TestBalanceConverges(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		before := leaders.Balance(c, nil)
		c.Load = drawLoad(t, len(c.Load))
		moved := leaders.Balance(c, before)
		for p, id := range moved {
			if c.Weights[id] == 0 || !slices.Contains(c.Placement[p][1:], id) {
				t.Fatalf("partition %d on %v is moved to node %d of weight %d", p, c.Placement[p], id, c.Weights[id])
			}
		}
		if again := leaders.Balance(c, moved); !maps.Equal(again, moved) {
			t.Fatalf("moved %v, and then %v", moved, again)
		}
	})
}

// Noise may still push a node over a limit. But the leaders never return to where they all were before.
func TestNothingMovesBackAndForth(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		steady, rng := c.Load, rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "noise"), 0))
		past := []leaders.Moved{leaders.Balance(c, nil)}
		for range 50 {
			c.Load = slices.Clone(steady)
			for p := range c.Load {
				c.Load[p] *= 0.97 + 0.06*rng.Float64()
			}
			next := leaders.Balance(c, past[len(past)-1])
			switch i := slices.IndexFunc(past, func(m leaders.Moved) bool { return maps.Equal(m, next) }); {
			case i < 0:
				past = append(past, next)
			case i < len(past)-1:
				t.Fatalf("moved %v, and then %v again", past, next)
			}
		}
	})
}

// Any eight partitions of one of five nodes have most of the load, and the replicas are where package ring places them.
func TestEightBusyPartitionsSpread(t *testing.T) {
	var members []ring.Member
	c := leaders.Cluster{Weights: make(weights)}
	for id := ring.NodeID(1); id <= 5; id++ {
		members, c.Weights[id] = append(members, ring.Member{ID: id, Weight: 1}), 1
	}
	placed, err := ring.Place(64, 3, members, ring.Placement{})
	if err != nil {
		t.Fatal(err)
	}
	c.Placement = placed.Replicas
	seed.Check(t, func(t *rapid.T) {
		busy := rapid.SampledFrom(members).Draw(t, "busy node").ID
		c.Load = slices.Repeat([]float64{rapid.Float64Range(0, 10).Draw(t, "other load")}, len(c.Placement))
		var own []int
		for p, nodes := range c.Placement {
			if nodes[0] == busy {
				own = append(own, p)
			}
		}
		for _, p := range rapid.Permutation(own).Draw(t, "busy partitions")[:8] {
			c.Load[p] = rapid.Float64Range(95, 105).Draw(t, "load")
		}
		advice, led, total := leaders.Advice{Moved: leaders.Balance(c, nil)}, make([]float64, 6), 0.0
		for p, nodes := range c.Placement {
			leader := leaders.Rank(advice, ring.PartitionID(p), []on{on(nodes[0]), on(nodes[1]), on(nodes[2])})[0]
			led[leader], total = led[leader]+c.Load[p], total+c.Load[p]
		}
		if slices.Max(led) > 1.5*total/5 {
			t.Fatalf("the nodes lead %.0f", led[1:])
		}
	})
}
