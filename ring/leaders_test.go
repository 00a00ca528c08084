package ring

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// leadersOff returns the largest difference between the leaders of a node and its share, rounded down or up.
func leadersOff(f *eligibleNodes, q int, pl Placement) int {
	_, leaders := load(pl)
	off := 0
	for v, s := range leaderShares(f, q) {
		led := leaders[f.nodes[v].ID]
		off = max(off, s.lo-led, led-s.hi())
	}
	return off
}

// leadersPossible reports whether some choice of leaders among the replicas that are not light gives every node its share, rounded down
// or up. It solves a flow partition → replica → node, independently of Place.
func leadersPossible(f *eligibleNodes, q int, pl Placement) bool {
	const reward = 1 << 20
	n := network{heads: make([][]int, 2+q+len(f.nodes))}
	for p, nodes := range pl.Replicas {
		n.arc(0, 2+p, 1, 0)
		for _, id := range nodes {
			outweighs := func(other NodeID) bool {
				return uint64(f.nodes[f.index[other]].Weight) >= 100*uint64(f.nodes[f.index[id]].Weight)
			}
			if !slices.ContainsFunc(nodes, outweighs) {
				n.arc(2+p, 2+q+f.index[id], 1, 0)
			}
		}
	}
	floors := 0
	for v, s := range leaderShares(f, q) {
		n.arc(2+q+v, 1, s.lo, -reward)
		n.arc(2+q+v, 1, s.hi()-s.lo, 0)
		floors += s.lo
	}
	led, cost := 0, 0
	for {
		c, found := n.augment()
		if !found {
			return led == q && cost == -floors*reward
		}
		led++
		cost += c
	}
}

// TestLeadersWhereReplicasForbidBalance: with zones, the replicas may allow no balanced choice of leaders. Only then may a node
// miss its share of leaders, here by one.
func TestLeadersWhereReplicasForbidBalance(t *testing.T) {
	forbidden := 0
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 5))
		q, n := 8<<rng.IntN(4), 2+rng.IntN(2)
		members := equalMembers(20 + rng.IntN(50))
		for i := range members {
			members[i].Zone = fmt.Sprint(max(0, rng.IntN(20)-15))
			members[i].Weight = 1 + rng.Uint32N(4)
		}
		f, err := newEligibleNodes(members)
		if err != nil {
			t.Fatal(err)
		}
		pl := mustPlace(t, q, n, members, Placement{})
		off := leadersOff(f, q, pl)
		if off == 0 {
			continue
		}
		forbidden++
		if off > 1 || leadersPossible(f, q, pl) {
			t.Errorf("seed %d: leaders are off by %d", seed, off)
		}
	}
	if forbidden == 0 {
		t.Error("no placement forbade balanced leaders: the test shows nothing")
	}
	t.Logf("%d of 200 placements forbid balanced leaders", forbidden)
}
