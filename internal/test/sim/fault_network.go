package sim

import (
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// cutNetwork cuts one link in one or both directions, or one node or half of the nodes from the others, for a while.
func (w *world) cutNetwork() {
	w.stats.NetworkCuts++
	var links []link
	a, b := w.rng.IntN(len(w.nodes)), w.rng.IntN(len(w.nodes))
	switch w.rng.IntN(4) {
	case 0:
		links = append(links, link{a, b})
	case 1:
		links = append(links, link{a, b}, link{b, a})
	case 2:
		links = w.linksBetween(func(i int) bool { return i == a }, w.chance(0.3))
	case 3:
		side := w.rng.Uint64()
		links = w.linksBetween(func(i int) bool { return side>>i&1 == 1 }, false)
	}
	w.cut(links, w.randomDuration(100*time.Millisecond, 4*time.Second))
}

// cutOffLeader cuts half of a group's members, with its leader, from all other nodes for about the time of an election, so that logs
// diverge. Often the old leader gets a burst of writes, and its followers are starved or have slow disks. Their links heal before
// its own.
func (w *world) cutOffLeader() {
	groups := w.allGroups()
	p := groups[w.rng.IntN(len(groups))]
	leader, _ := w.leaderOf(p)
	if leader == nil || len(w.net.blocked) > 0 { // after a second cut the others would hardly have a majority
		return
	}
	w.stats.LeadersCutOff++
	w.traceEvent("cut off leader", uint64(leader.index), uint64(p))
	members, _ := leader.worker.Members(p)
	side := map[int]bool{leader.index: true}
	d := w.randomDuration(500*time.Millisecond, 1500*time.Millisecond)
	for _, i := range w.rng.Perm(len(members.Current)) {
		if n := w.nodeByID(members.Current[i].Node()); len(side) < len(members.Current)/2 && n != nil && n != leader {
			side[n.index] = true
			if w.chance(0.5) {
				n.starve(d + time.Second)
			} else if w.chance(0.7) {
				n.slowDisk()
			}
		}
	}
	if p != ring.MetaPartition && w.chance(0.7) {
		w.writeBurst(leader, p)
	}
	var leaderLinks, followerLinks []link
	for _, l := range w.linksBetween(func(i int) bool { return side[i] }, false) {
		if l.from == leader.index || l.to == leader.index {
			leaderLinks = append(leaderLinks, l)
		} else {
			followerLinks = append(followerLinks, l)
		}
	}
	w.cut(followerLinks, d)
	w.cut(leaderLinks, d+w.randomDuration(0, 1500*time.Millisecond))
}

// deafenLeader cuts the links to the leader of a partition, but not those from it, while it gets a burst of writes. The next leader
// commits them and compacts its log, so the old one learns of them only from a snapshot.
func (w *world) deafenLeader() {
	p := ring.PartitionID(w.rng.IntN(w.cfg.Partitions))
	leader, _ := w.leaderOf(p)
	if leader == nil {
		return
	}
	w.stats.LeadersCutOff++
	w.traceEvent("deafen leader", uint64(leader.index), uint64(p))
	w.writeBurst(leader, p)
	w.cut(w.linksBetween(func(i int) bool { return i != leader.index }, true), w.randomDuration(2*time.Second, 5*time.Second))
	w.after(1800*time.Millisecond, func() { // after the election
		if next, _ := w.leaderOf(p); next != nil && next != leader && !w.faultsEnded {
			w.outgrowLog(next, p)
		}
	})
}

// loseZone cuts the nodes of one zone from the others, or cuts their power.
func (w *world) loseZone() {
	one := w.randomNode()
	if one == nil || one.zone == "" {
		return
	}
	w.stats.ZonesLost++
	if w.chance(0.5) {
		links := w.linksBetween(func(i int) bool { return w.nodes[i].zone == one.zone }, false)
		w.cut(links, w.randomDuration(100*time.Millisecond, 4*time.Second))
		return
	}
	for _, n := range w.runningNodes() {
		if n.zone == one.zone {
			n.crash(true)
			n.restartLater()
		}
	}
}

// cut blocks links for d. Those of some nodes heal later, as connections come back at different times.
func (w *world) cut(links []link, d time.Duration) {
	w.traceEvent("cut links", uint64(len(links)), 0)
	for _, l := range links {
		w.net.blocked[l] = true
		if w.net.blocked[link{l.to, l.from}] && w.chance(0.5) {
			w.reportDisconnect(w.nodes[l.from], w.nodes[l.to].id)
		}
	}
	late := make([]time.Duration, len(w.nodes))
	for i := range late {
		if w.chance(0.3) {
			late[i] = w.randomDuration(0, 1500*time.Millisecond)
		}
	}
	for _, l := range links {
		w.after(d+max(late[l.from], late[l.to]), func() {
			delete(w.net.blocked, l)
			back := w.nodes[l.to].id
			w.nodes[l.from].enqueue(func(wk *worker.Worker) { wk.NodeConnected(back) })
		})
	}
}

// reportDisconnect tells a node that its connection to another one is lost, with a delay like the real transport.
func (w *world) reportDisconnect(n *node, gone ring.NodeID) {
	pid := n.pid
	w.after(w.randomDuration(20*time.Millisecond, 400*time.Millisecond), func() {
		if n.pid == pid {
			n.enqueue(func(wk *worker.Worker) { wk.NodeDisconnected(gone) })
		}
	})
}

// linksBetween returns the links from one side to the other, and those back unless oneWay is set.
func (w *world) linksBetween(side func(int) bool, oneWay bool) []link {
	var out []link
	for i := range w.nodes {
		for j := range w.nodes {
			if side(i) && !side(j) || !oneWay && !side(i) && side(j) {
				out = append(out, link{i, j})
			}
		}
	}
	return out
}

// degradeNetwork makes the network lose, duplicate and delay more messages for a while.
func (w *world) degradeNetwork() {
	w.net.loss, w.net.duplicates = w.rng.Float64()*0.3, w.rng.Float64()*0.2
	w.net.maxDelay = w.randomDuration(time.Millisecond, 100*time.Millisecond)
	w.traceEvent("degrade network", uint64(w.net.maxDelay), 0)
	w.after(w.randomDuration(200*time.Millisecond, 2*time.Second), func() {
		w.net.loss, w.net.duplicates, w.net.maxDelay = 0.01, 0.01, 8*time.Millisecond
	})
}

// reportWrongly tells a node that another one is disconnected, or that messages to it are lost, whether that is true or not.
func (w *world) reportWrongly() {
	n, o := w.randomNode(), w.randomNode()
	if n == nil {
		return
	}
	if w.chance(0.7) {
		n.enqueue(func(wk *worker.Worker) { wk.NodeDisconnected(o.id) })
		return
	}
	s := n.worker.State()
	if s == nil {
		return
	}
	p := ring.PartitionID(w.rng.IntN(w.cfg.Partitions))
	for _, id := range s.Target(p).Voters {
		n.enqueue(func(wk *worker.Worker) { wk.Unreachable(p, id) })
	}
}
