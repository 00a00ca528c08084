package leaders

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// Limits of a node's level: the load that it leads, divided by its share of the whole load.
const (
	relieveAbove = 1.3  // a node gives partitions away above this level,
	relieveTo    = 1.2  // until it is at this one
	returnUpTo   = 1.1  // and gets a partition back if it stays at or below this one
	leastGain    = 0.85 // a node that takes a partition stays below this part of the giver's level
)

const (
	// leastLoad is the requests a second from which on a node is relieved. Below half of it, it gets its partitions back.
	leastLoad = 50
	// leastPart is the part of a node's load that makes a partition worth a move.
	leastPart = 0.02
)

// Cluster is what Balance needs to know.
type Cluster struct {
	Placement [][]ring.NodeID        // the replicas of each partition, the preferred leader first
	Weights   map[ring.NodeID]uint32 // of the nodes that can lead: they run, are not sick and have disk space
	Load      []float64              // requests a second of each partition
}

// Balance returns which partitions should be led by another replica than the placement prefers. before is its last result. It moves
// as little as it can, and returns the same result if it is called again with it.
//
// It ends: a relief lowers the level of a node above relieveTo and raises none to that height, and a return ends a move and raises
// no node above returnUpTo or to a load at which it is relieved.
func Balance(c Cluster, before Moved) Moved {
	b := newBalance(c, before)
	for b.giveBack() || b.relieve() {
	}
	moved := make(Moved)
	for p, id := range b.leader {
		if id != b.home[p] {
			moved[ring.PartitionID(p)] = id
		}
	}
	return moved
}

type balance struct {
	Cluster
	home   []ring.NodeID // by partition: the first replica that can lead, 0 if none can
	leader []ring.NodeID
	led    map[ring.NodeID]float64 // requests a second
	share  map[ring.NodeID]float64 // what each node would lead if the load were spread by weight
}

func newBalance(c Cluster, before Moved) *balance {
	b := &balance{
		Cluster: c, home: make([]ring.NodeID, len(c.Placement)), leader: make([]ring.NodeID, len(c.Placement)),
		led: make(map[ring.NodeID]float64), share: make(map[ring.NodeID]float64),
	}
	var load, weight float64
	for p, nodes := range c.Placement {
		for _, id := range nodes {
			if c.Weights[id] == 0 {
				continue
			}
			if b.home[p] == 0 || id == before[ring.PartitionID(p)] {
				b.home[p], b.leader[p] = cmp.Or(b.home[p], id), id
			}
			if b.share[id] == 0 {
				b.share[id], weight = float64(c.Weights[id]), weight+float64(c.Weights[id])
			}
		}
		if b.leader[p] != 0 {
			b.led[b.leader[p]], load = b.led[b.leader[p]]+c.Load[p], load+c.Load[p]
		}
	}
	for id := range b.share {
		b.share[id] *= max(load, 1) / weight
	}
	return b
}

// level is that of a node with so many more requests a second.
func (b *balance) level(id ring.NodeID, more float64) float64 {
	return (b.led[id] + more) / b.share[id]
}

func (b *balance) move(p int, to ring.NodeID) {
	b.led[b.leader[p]] -= b.Load[p]
	b.led[to] += b.Load[p]
	b.leader[p] = to
}

// giveBack returns partitions to their homes if those have room. It reports whether it did.
func (b *balance) giveBack() (some bool) {
	for p, home := range b.home {
		if b.leader[p] != home && (b.Load[p] == 0 || b.led[home]+b.Load[p] < leastLoad/2 || b.level(home, b.Load[p]) <= returnUpTo) {
			b.move(p, home)
			some = true
		}
	}
	return some
}

// relieve moves partitions away from the busiest node that can be relieved. It reports whether it did.
func (b *balance) relieve() (some bool) {
	nodes := slices.Sorted(maps.Keys(b.share))
	slices.SortStableFunc(nodes, func(x, y ring.NodeID) int { return cmp.Compare(b.level(y, 0), b.level(x, 0)) })
	for _, id := range nodes {
		if b.level(id, 0) <= relieveAbove || b.led[id] < leastLoad {
			continue
		}
		for b.level(id, 0) > relieveTo && b.shed(id) {
			some = true
		}
		if some {
			break
		}
	}
	return some
}

// handover moves a partition to a node. If that node has no room, it hands over one of its own in turn.
type handover struct {
	partition int
	to        ring.NodeID
	before    *handover
}

// shed takes one partition from a node, by the shortest chain of handovers that leaves all other nodes below the limit. Of several
// it takes the one that leaves both ends the lowest. It reports whether there is one.
func (b *balance) shed(from ring.NodeID) bool {
	limit, least := leastGain*b.level(from, 0), leastPart*b.led[from]
	seen := map[ring.NodeID]bool{from: true}
	for chains := []*handover{{to: from}}; len(chains) > 0; {
		var next []*handover
		for _, h := range chains {
			next = append(next, b.continuations(h, limit, least, seen)...)
		}
		if h := b.best(from, next, limit); h != nil {
			for ; h.before != nil; h = h.before {
				b.move(h.partition, h.to)
			}
			return true
		}
		// The search goes on at each node with the smallest partition that reaches it.
		slices.SortStableFunc(next, func(x, y *handover) int { return cmp.Compare(b.Load[x.partition], b.Load[y.partition]) })
		chains = nil
		for _, h := range next {
			if !seen[h.to] {
				seen[h.to], chains = true, append(chains, h)
			}
		}
	}
	return false
}

// continuations are the handovers that make room for h at its node.
func (b *balance) continuations(h *handover, limit, least float64, seen map[ring.NodeID]bool) []*handover {
	var out []*handover
	for p, leader := range b.leader {
		if leader != h.to || b.Load[p] < least || h.before != nil && b.level(leader, b.Load[h.partition]-b.Load[p]) > limit {
			continue
		}
		for _, to := range b.Placement[p] {
			if b.Weights[to] > 0 && !seen[to] {
				out = append(out, &handover{p, to, h})
			}
		}
	}
	return out
}

// best returns the best of the chains whose last node has room, nil if there is none.
func (b *balance) best(from ring.NodeID, chains []*handover, limit float64) (best *handover) {
	var lowest [2]float64
	for _, h := range chains {
		first := h
		for first.before.before != nil {
			first = first.before
		}
		taker := b.level(h.to, b.Load[h.partition])
		levels := [2]float64{max(taker, b.level(from, -b.Load[first.partition])), taker}
		if taker <= limit && (best == nil || slices.Compare(levels[:], lowest[:]) < 0) {
			best, lowest = h, levels
		}
	}
	return best
}
