package ring

import (
	"cmp"
	"math/bits"
)

// share is the number of replicas or leaders that a node should have: lo + rem/den, with rem < den. It is an exact fraction, so
// that every machine rounds it alike.
type share struct {
	lo  int
	rem uint64
	den uint64
}

// hi returns the share rounded up.
func (s share) hi() int {
	if s.rem > 0 {
		return s.lo + 1
	}
	return s.lo
}

// ratio is num/den, den > 0.
type ratio struct{ num, den uint64 }

func (r ratio) compare(o ratio) int {
	ah, al := bits.Mul64(r.num, o.den)
	bh, bl := bits.Mul64(o.num, r.den)
	return cmp.Or(cmp.Compare(ah, bh), cmp.Compare(al, bl))
}

// times returns the share of a node of weight w if each unit of weight gets r. r.num is below 2^32, so the product fits 64 bits.
func (r ratio) times(w uint32) share {
	n := r.num * uint64(w)
	return share{lo: int(n / r.den), rem: n % r.den, den: r.den}
}

// filling divides replicas by weight, with a limit for each node and zone (water-filling). The level is the number of replicas
// for each unit of weight. It rises for all nodes until a node or a zone reaches its limit. Those keep their shares, and the
// level rises on for the others. The number of replicas left is always an integer, so nothing is rounded before the end.
type filling struct {
	eligible   *eligibleNodes
	perNode    uint64   // limit of a node
	left       uint64   // replicas not yet divided
	weight     uint64   // of the nodes without a final share
	zoneLeft   []uint64 // by zone: how many more replicas it can have
	zoneWeight []uint64 // by zone: weight of its nodes without a final share
	settled    []bool   // by node: its share is final
	shares     []share
}

// fairShares divides q*replicas replicas by weight, with at most q for a node and q*limit for a zone. limit must be at least
// f.zoneLimit(replicas).
func fairShares(f *eligibleNodes, q, replicas, limit int) []share {
	w := &filling{
		eligible:   f,
		perNode:    uint64(q),
		left:       uint64(q * replicas),
		zoneLeft:   make([]uint64, len(f.zoneNodes)),
		zoneWeight: make([]uint64, len(f.zoneNodes)),
		settled:    make([]bool, len(f.nodes)),
		shares:     make([]share, len(f.nodes)),
	}
	for z, nodes := range f.zoneNodes {
		w.zoneLeft[z] = uint64(q * min(limit, len(nodes)))
	}
	for i, m := range f.nodes {
		w.weight += uint64(m.Weight)
		w.zoneWeight[f.zone[i]] += uint64(m.Weight)
	}
	for w.step() {
	}
	return w.shares
}

// step raises the level to the next limit and settles the nodes concerned. It returns false when all nodes are settled.
func (w *filling) step() bool {
	if w.weight == 0 {
		return false
	}
	level := ratio{w.left, w.weight}
	node, zone := -1, -1
	for i, m := range w.eligible.nodes {
		if full := (ratio{w.perNode, uint64(m.Weight)}); !w.settled[i] && full.compare(level) < 0 {
			level, node = full, i
		}
	}
	for z, weight := range w.zoneWeight {
		if weight == 0 {
			continue
		}
		if full := (ratio{w.zoneLeft[z], weight}); full.compare(level) < 0 {
			level, zone = full, z
		}
	}
	w.settle(level, node, zone)
	return true
}

// settle makes shares at this level final: those of zone, if that is not -1; else that of node, if that is not -1; else all that
// are left.
func (w *filling) settle(level ratio, node, zone int) {
	for i := range w.eligible.nodes {
		switch {
		case w.settled[i], zone >= 0 && w.eligible.zone[i] != zone, zone < 0 && node >= 0 && i != node:
			continue
		}
		w.settled[i] = true
		w.shares[i] = level.times(w.eligible.nodes[i].Weight)
		w.weight -= uint64(w.eligible.nodes[i].Weight)
	}
	switch {
	case zone >= 0:
		w.left -= w.zoneLeft[zone]
		w.zoneLeft[zone], w.zoneWeight[zone] = 0, 0
	case node >= 0:
		z := w.eligible.zone[node]
		w.left -= w.perNode
		w.zoneLeft[z] -= w.perNode
		w.zoneWeight[z] -= uint64(w.eligible.nodes[node].Weight)
	}
}

// leaderShares divides q leaders by weight. No node's share exceeds its share of replicas: a limit only raises the shares of nodes
// that it does not bind, and a zone at its limit has at least one replica of every partition.
func leaderShares(f *eligibleNodes, q int) []share {
	var total uint64
	for _, m := range f.nodes {
		total += uint64(m.Weight)
	}
	shares := make([]share, len(f.nodes))
	for i, m := range f.nodes {
		shares[i] = ratio{uint64(q), total}.times(m.Weight)
	}
	return shares
}
