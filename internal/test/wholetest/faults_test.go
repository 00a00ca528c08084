//go:build unix

package wholetest

import (
	"net/netip"
	"slices"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/rot"
)

// action is a fault, or something that the operator does. It reports false if it is not possible now. Its effect lasts until another
// action ends it.
type action struct {
	name string
	do   func(*world) bool
}

// actions are drawn by shapes. New ones belong at the end, so that seeds keep their meaning.
func actions() []action {
	return []action{
		{"kill", (*world).killOne},
		{"power-loss", (*world).powerLoss},
		{"blackout", (*world).blackout},
		{"stop", (*world).stopOne},
		{"split", (*world).split},
		{"cut", (*world).cut},
		{"one-way-cut", (*world).oneWayCut},
		{"loss", (*world).loss},
		{"reset", (*world).reset},
		{"slow-disk", (*world).slowDisk},
		{"full-disk", (*world).fullDisk},
		{"disk-error", (*world).diskError},
		{"flip-bits", (*world).flipBits},
		{"start-without-disk", (*world).startWithoutDisk},
		{"replace-disk", (*world).replaceDisk},
		{"lose-node", (*world).loseNode},
		{"join", (*world).joinOne},
		{"drain", (*world).drainOne},
		{"remove", (*world).removeOne},
		{"turnover", (*world).turnover},
		{"backup", (*world).takeBackup},
		{"revoke-token", (*world).revokeToken},
		{"ask-health", (*world).askHealth},
		{"one-sick-node", (*world).oneSickNode},
		{"replicas", (*world).changeReplicas},
		{"two-commands", (*world).twoCommands},
		{restoreAndUndo, (*world).takeBackup},
		{"revoke-during-cut", (*world).revokeDuringCut},
		{"fill-cluster", (*world).fillCluster},
		{"expire-in-ranges", (*world).expireInRanges},
		{"zero-sectors", (*world).zeroSectors},
		{"regroup", (*world).regroup},
		{loseZone, (*world).loseOneZone},
		{"suspend", (*world).suspendOnce},
		{limitToken, (*world).limitToken},
		{"live-restore", (*world).restoreLive},
		{"standby", (*world).useStandby},
		{"stall", (*world).stall},
		{"linger", (*world).linger},
		{"one-fault", (*world).oneFault},
		{vacuumAction, (*world).vacuumWhole},
		{pauseAction, (*world).pauseOne},
		{loseEntries, (*world).loseEntries},
	}
}

// act does one step: first it may end some faults, then it draws an action.
func (w *world) act() {
	for _, n := range w.filter((*node).down) {
		if w.rng.IntN(2) == 0 {
			w.event("start %v", n)
			w.start(n)
		}
	}
	if w.rng.IntN(3) == 0 {
		w.event("mend the network")
		w.mendNetwork()
	}
	if w.rng.IntN(3) == 0 {
		w.event("mend the disks")
		w.mendDisks()
	}
	if w.suspended && w.rng.IntN(2) == 0 {
		_ = w.endSuspension(w.any((*node).running)) // makeWhole asks again
	}
	w.tellOracle() // the next action may bring back a fault that has just ended
	drawn := slices.DeleteFunc(actions(), func(a action) bool { return !slices.Contains(w.shape.actions, a.name) })
	for _, i := range w.rng.Perm(len(drawn)) {
		if !keepsChanges(drawn[i].name) {
			w.changesLost.Store(true)
		}
		if drawn[i].do(w) {
			w.add("action: "+drawn[i].name, 1)
			return
		}
	}
}

func (w *world) mendNetwork() { w.net.Heal() }

func (w *world) mendDisks() {
	for _, n := range w.nodes {
		for _, d := range []*testDisk{n.disk, n.volume, n.spare} {
			if d != nil {
				d.fsync.Store(int64(w.shape.fsync))
				d.free.Store(plenty)
				d.failNext.Store(false)
			}
		}
	}
}

// withRunning calls do with a node that runs, if there is one.
func (w *world) withRunning(do func(*node)) bool {
	n := w.any((*node).running)
	if n != nil {
		do(n)
	}
	return n != nil
}

// awaitFsync waits until n begins an fsync, for a second at most. A crash has most effect then.
func (w *world) awaitFsync(n *node) {
	select {
	case <-n.disk.syncing:
		time.Sleep(between(w.rng, 0, 2*w.shape.fsync+4*w.shape.latency))
	case <-time.After(time.Second):
	}
}

func (w *world) killOne() bool {
	return w.withRunning(func(n *node) {
		w.awaitFsync(n)
		w.event("kill %v", n)
		w.kill(n, false)
	})
}

func (w *world) powerLoss() bool {
	return w.withRunning(func(n *node) {
		w.awaitFsync(n)
		w.event("%v loses its power", n)
		w.kill(n, true)
	})
}

// blackout cuts the power of a zone, or of all nodes. Then they start again.
func (w *world) blackout() bool {
	return w.withRunning(func(first *node) {
		everywhere := w.rng.IntN(2) == 0
		hit := w.filter(func(n *node) bool { return n.running() && (everywhere || n.zone == first.zone) })
		w.awaitFsync(first)
		w.event("%v lose their power", hit)
		for _, n := range hit {
			w.kill(n, true)
		}
		w.pass(between(w.rng, 0, 5*time.Second))
		w.event("start %v", hit)
		for _, n := range hit {
			if n.down() {
				w.start(n)
			}
		}
	})
}

// stopOne stops a node in order.
func (w *world) stopOne() bool {
	return w.withRunning(func(n *node) {
		w.event("stop %v", n)
		p := n.process
		p.stop()
		select {
		case <-p.ended:
		case <-time.After(2 * time.Minute):
			w.fail("%v has not stopped after two minutes", n)
			return
		}
		if p.err != nil {
			w.reap(n)
		}
		n.process = nil
	})
}

// split divides the nodes and the clients into two sides.
func (w *world) split() bool {
	var sides [2][]netip.Addr
	var names [2][]*node
	for _, n := range w.filter((*node).present) {
		side := w.rng.IntN(2)
		sides[side], names[side] = append(sides[side], n.ip), append(names[side], n)
	}
	for i := range workers {
		if side := w.rng.IntN(3); side < 2 { // the others reach both sides
			sides[side] = append(sides[side], clientIP(i+1))
		}
	}
	w.event("split %v from %v: %v from %v", names[0], names[1], sides[0], sides[1])
	for _, a := range sides[0] {
		for _, b := range sides[1] {
			w.net.SetLink(a, b, memnet.Link{Cut: true})
			w.net.SetLink(b, a, memnet.Link{Cut: true})
		}
	}
	return true
}

// withLinks calls do with a node, and with one or all of the others.
func (w *world) withLinks(do func(n *node, others []*node)) bool {
	n := w.any((*node).present)
	others := w.filter(func(o *node) bool { return o != n && o.present() })
	if len(others) == 0 {
		return false
	}
	if w.rng.IntN(2) == 0 {
		others = []*node{pick(w.rng, others...)}
	}
	do(n, others)
	return true
}

func (w *world) setLinks(from, to []*node, l memnet.Link) {
	for _, a := range from {
		for _, b := range to {
			w.net.SetLink(a.ip, b.ip, l)
		}
	}
}

func (w *world) cut() bool {
	return w.withLinks(func(n *node, others []*node) {
		w.event("cut %v from %v", n, others)
		w.setLinks([]*node{n}, others, memnet.Link{Cut: true})
		w.setLinks(others, []*node{n}, memnet.Link{Cut: true})
	})
}

func (w *world) oneWayCut() bool {
	return w.withLinks(func(n *node, to []*node) {
		from := []*node{n}
		if w.rng.IntN(2) == 0 {
			from, to = to, from
		}
		w.event("nothing gets from %v to %v", from, to)
		w.setLinks(from, to, memnet.Link{Cut: true})
	})
}

func (w *world) loss() bool {
	return w.withLinks(func(n *node, others []*node) {
		l := memnet.Link{Loss: pick(w.rng, 0, 0.05, 0.3), Delay: pick(w.rng, 0, 50*time.Millisecond, 700*time.Millisecond)}
		w.event("links between %v and %v: %+v", n, others, l)
		w.setLinks([]*node{n}, others, l)
		w.setLinks(others, []*node{n}, l)
	})
}

// reset breaks the connections of a node, often many times in a row: few resets fall between a write's effect and its answer.
func (w *world) reset() bool {
	return w.withRunning(func(n *node) {
		for range pick(w.rng, 1, 10, 30) {
			w.awaitFsync(n)
			w.event("reset the connections of %v", n)
			w.net.Reset(n.ip)
			w.lastReset = time.Now()
			w.pass(between(w.rng, 0, w.shape.pause))
		}
	})
}

func (w *world) slowDisk() bool {
	return w.withRunning(func(n *node) {
		d := pick(w.rng, 50*time.Millisecond, 500*time.Millisecond, 2*time.Second, 8*time.Second)
		w.event("an fsync of %v takes %v", n, d)
		n.disk.fsync.Store(int64(d))
	})
}

func (w *world) fullDisk() bool {
	return w.withRunning(func(n *node) {
		free := pick[int64](w.rng, minFreeBytes*3/4, minFreeBytes*3/8, minFreeBytes/8)
		w.event("%v has %d MiB free", n, free>>20)
		n.disk.free.Store(free)
	})
}

func (w *world) diskError() bool {
	return w.withRunning(func(n *node) {
		w.event("a write or an fsync of %v will fail", n)
		n.disk.failNext.Store(true)
	})
}

// mayDestroy reports whether the data of one node may be destroyed now. Unless the run is reckless, it first makes the cluster whole, and
// requires that every group keeps a majority.
func (w *world) mayDestroy() bool {
	if w.shape.reckless {
		w.ruined = true
		return true
	}
	enough := func() bool { return w.replicas >= 3 && len(w.filter((*node).takesReplicas)) >= 3 }
	if w.flipped != nil || !enough() {
		return false // nobody knows when all flipped bits have been found
	}
	return (!w.changed && !w.destroyed || w.makeWhole()) && enough()
}

// isSettled reports whether n has its own disk, and is meant to stay.
func (n *node) isSettled() bool {
	return n.present() && !n.mayLeave && n.volume == nil && n.spare == nil
}

func (w *world) flipBits() bool    { return w.damageTables(rot.Bit) }
func (w *world) zeroSectors() bool { return w.damageTables(rot.Sector) }

func (w *world) damageTables(kind rot.Kind) bool {
	n := w.flipped
	if n == nil || w.shape.reckless {
		if !w.mayDestroy() {
			return false
		}
		n = w.any((*node).isSettled)
	}
	if n == nil || !n.isSettled() {
		return false
	}
	w.flipped = n
	w.damaged.Store(n.name, true)
	synctest.Wait()
	for range pick(w.rng, 1, 1, 3, 10) {
		table, offset, err := n.disk.damageTable(kind, w.rng)
		w.must(err)
		w.event("damage a %s of %v: table %q, offset %d", kind, n, table, offset)
	}
	return true
}

// startWithoutDisk starts one or two nodes with empty directories, as if their volumes were not mounted. It destroys nothing. If the
// cluster admits such a node, it keeps its new disk: the cluster has decided that it needs the old one no more.
func (w *world) startWithoutDisk() bool {
	if !w.shape.reckless && (w.flipped != nil || w.destroyed && !w.makeWhole()) {
		return false
	}
	var hit []*node
	for range 1 + w.rng.IntN(2) {
		if n := w.any((*node).isSettled); n != nil {
			w.kill(n, true)
			n.volume = n.disk
			w.giveEmptyDisk(n)
			hit = append(hit, n)
		}
	}
	w.event("%v start without their disks", hit)
	for _, n := range hit {
		w.start(n)
	}
	w.pass(between(w.rng, 5*time.Second, 45*time.Second))
	for _, n := range hit {
		if n.running() && n.process.isMember() {
			w.event("%v was admitted with its empty disk", n)
			n.volume = nil
			continue
		}
		w.event("%v starts with its disk again", n)
		w.kill(n, false)
		n.disk, n.spare, n.volume = n.volume, n.disk, nil
		w.start(n)
	}
	return len(hit) > 0
}

func (w *world) replaceDisk() bool {
	if !w.mayDestroy() {
		return false
	}
	n := w.any((*node).isSettled)
	if n == nil {
		return false
	}
	w.event("%v loses its disk and starts with a new one", n)
	w.kill(n, true)
	w.giveEmptyDisk(n)
	w.start(n)
	return true
}

// loseNode destroys a node. The operator starts another one, and removes the lost one.
func (w *world) loseNode() bool {
	if len(w.nodes) >= w.maxNodes() || !w.mayDestroy() {
		return false
	}
	n := w.any((*node).isSettled)
	if n == nil {
		return false
	}
	w.event("%v is lost for good", n)
	w.kill(n, true)
	w.join()
	n.lost, n.removed, w.destroyed = true, true, true
	w.tell(n)
	return true
}
