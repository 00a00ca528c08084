package sim

import (
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/ring"
)

// crashNodes crashes up to n random nodes at the same time.
func (w *world) crashNodes(n int, power bool) {
	up := w.runningNodes()
	w.rng.Shuffle(len(up), func(i, j int) { up[i], up[j] = up[j], up[i] })
	for _, v := range up[:min(n, len(up))] {
		v.crash(power)
		v.restartLater()
	}
}

// stopGracefully prepares the stop of a node, and stops it a little later, whether it is ready or not.
func (w *world) stopGracefully() {
	n := w.randomNode()
	if n == nil {
		return
	}
	n.enqueue(func(wk *worker.Worker) { wk.PrepareStop(func(ring.NodeID) bool { return true }) })
	pid := n.pid
	w.after(w.randomDuration(0, 200*time.Millisecond), func() {
		if n.pid == pid && n.worker != nil {
			n.stop()
			n.restartLater()
		}
	})
}

// pauseNode stops a process for a while, like SIGSTOP.
func (w *world) pauseNode() {
	n := w.randomNode()
	if n == nil {
		return
	}
	n.pause()
	pid := n.pid
	w.after(w.randomDuration(100*time.Millisecond, 4*time.Second), func() {
		if n.pid == pid {
			n.resume()
		}
	})
}

func (n *node) pause() {
	n.w.stats.Pauses++
	n.w.traceEvent("pause", uint64(n.index), 0)
	n.paused = true
	n.pauses++
}

// starve gives the worker only a few turns a second for d, as on an overloaded machine. Each turn then has messages that are far
// apart in time, such as the entries of a new leader and the request for a vote of the old one.
func (n *node) starve(d time.Duration) {
	n.w.traceEvent("starve", uint64(n.index), uint64(d))
	n.starvedUntil = n.w.now + d
}

// crashAfterStart crashes some processes soon after their start, while they replay the log or continue interrupted work.
func (n *node) crashAfterStart() {
	if !n.w.triggersCrash(0.1) {
		return
	}
	pid := n.pid
	n.w.after(n.w.randomDuration(0, 500*time.Millisecond), func() {
		if n.pid == pid && !n.w.faultsEnded {
			n.crash(n.w.chance(0.7))
			n.restartLater()
		}
	})
}

// voteCrashRate is how often a node crashes right after it has voted. It restarts before the election is over.
const voteCrashRate = 0.05

func (n *node) crashAfterVote() {
	w, pid := n.w, n.pid
	w.after(w.randomDuration(0, time.Millisecond), func() {
		if n.pid == pid && !w.faultsEnded {
			n.crash(true)
			w.after(w.randomDuration(0, 10*time.Millisecond), n.start)
		}
	})
}

// crashDuringSends crashes the node while the commands of a step leave it.
func (s *txnService) crashDuringSends() {
	n, w := s.n, s.n.w
	w.after(w.randomDuration(0, maxSendDelay), func() {
		if !s.dead() && !w.faultsEnded {
			w.stats.CoordinatorCrashes++
			n.crash(w.chance(0.5))
			n.restartLater()
		}
	})
}

// pauseLeaderOfRange pauses the leader of a tag until the next one has changed a key. Then it gets a request for a snapshot, while it
// still believes to lead. This takes seconds without another fault, so it happens once, in a cluster that has settled.
func (w *world) pauseLeaderOfRange() {
	d, c := w.ranges.newDataset(), w.newRangeClient(rangeClients)
	tag, p := d.tags[0], d.partitionOf(d.tags[0])
	n, _ := w.leaderOf(p)
	n.pause()
	w.runUntil(w.now + 3*electionTicks*tick)
	if next, _ := w.leaderOf(p); next != nil && next != n {
		c.sendWrite(d, next, d.someKeyOf(tag), func() {})
		w.runUntil(w.now + settleStep)
	}
	if n.worker == nil {
		return
	}
	n.leaders[p], n.busyUntil = n.id, w.now+2*tick // it has not read its messages yet
	n.resume()
	c.readSnapshot(d, n, sortedmap.List(sortedmap.Prefix(tag), 0), func(*snapshotRead) {})
	if err := w.awaitSettled(); err != nil {
		w.violate("not settled after a pause: %w", err)
	}
}
