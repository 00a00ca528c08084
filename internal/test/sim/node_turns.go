package sim

import (
	"bytes"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// Timing of a node. Ticks are a little faster on some nodes than on others.
const (
	tick             = 50 * time.Millisecond
	electionTicks    = 8
	heartbeatTicks   = 2
	batchDelay       = 5 * time.Millisecond
	groupCommitDelay = 5 * time.Millisecond // about one round trip between two nodes
	keepEntries      = 12                   // few, so that lagging members need a snapshot
	logBytes         = 8 << 10              // little, so that the log is compacted early
	maxInbox         = 500                  // of a paused node
)

// delay returns d for the worker's batching delays. It returns 0 if Bugs.Clock is set, because the delays would end by that clock,
// and the bug must show in locks.
func (n *node) delay(d time.Duration) time.Duration {
	if n.w.cfg.Bugs.Clock != nil {
		return 0
	}
	return d
}

// clock is the machine's monotonic clock.
func (n *node) clock() time.Duration {
	if bug := n.w.cfg.Bugs.Clock; bug != nil {
		return bug(n.index, n.w.now)
	}
	return n.w.now
}

// scheduleTick ticks the worker periodically until the process ends.
func (n *node) scheduleTick(pid int) {
	n.w.after(max(0, n.nextTick-n.w.now), func() {
		if n.pid != pid || n.worker == nil {
			return
		}
		n.nextTick = n.w.now + n.tickPeriod
		n.inbox = append(n.inbox, func(wk *worker.Worker) { wk.Tick(n.clock()) })
		n.wake()
		n.scheduleTick(pid)
	})
}

func (n *node) wake() {
	if n.turnPlanned || n.paused {
		return
	}
	n.turnPlanned = true
	pid := n.pid
	n.w.after(max(0, n.busyUntil-n.w.now)+n.w.randomDuration(0, 2*time.Millisecond), func() {
		if n.pid != pid || n.worker == nil {
			return
		}
		n.turnPlanned = false
		switch {
		case n.paused:
		case n.w.now < n.busyUntil:
			n.wake()
		default:
			n.turn()
		}
	})
}

// fsynced accounts for the time of an fsync of the raft log. The next turn waits for it, and gets all that has arrived meanwhile.
func (n *node) fsynced() {
	if limit := max(n.w.cfg.MaxFsyncTime, n.slowFsyncTime); limit > 0 {
		n.busyUntil = max(n.busyUntil, n.w.now) + n.w.randomDuration(limit/4, limit)
	}
}

// wakeAt runs a turn at a later time, for work that the worker delays.
func (n *node) wakeAt(at time.Duration) {
	if n.plannedWake == at {
		return
	}
	n.plannedWake = at
	pid := n.pid
	n.w.after(max(0, at-n.clock()), func() {
		if n.pid == pid && n.worker != nil {
			n.wake()
		}
	})
}

// resume continues a paused process.
func (n *node) resume() {
	n.paused, n.turnPlanned = false, false
	n.wake()
	n.resumeReads()
	n.sched.resume()
}

// enqueue passes a call to the worker's next turn.
func (n *node) enqueue(fn func(*worker.Worker)) {
	if n.worker == nil {
		return
	}
	n.inbox = append(n.inbox, fn)
	n.wake()
}

func (n *node) turn() {
	inbox := n.inbox
	n.inbox = nil
	installing := n.worker.Installing()
	err := n.runTurn(inbox)
	if n.w.now < n.starvedUntil {
		n.busyUntil = max(n.busyUntil, n.w.now+n.w.randomDuration(2*tick, electionTicks*tick))
	}
	if n.w.violation != nil {
		return
	}
	if errors.Is(err, errPowerLoss) {
		n.crash(true)
		return
	}
	started := max(0, n.worker.Installing()-installing)
	n.w.stats.Installs += started
	if err != nil {
		n.workerFailed(err)
		return
	}
	if started > 0 && n.diskFault.remaining < 0 && !n.diskFault.triggered && n.w.triggersCrash(0.2) {
		// An installation is short. This makes a disk failure during it more likely.
		n.diskFault = diskFault{remaining: n.w.rng.IntN(6), syncsOnly: true, takesEffect: n.w.chance(0.5)}
	}
	if n.worker.Busy() {
		n.wake()
	} else if until, some := n.worker.Delayed(); some {
		n.wakeAt(until)
	}
}

func (n *node) runTurn(inbox []func(*worker.Worker)) (err error) {
	broke := fmt.Errorf("node %s", n.name)
	n.inTurn = true
	defer func() {
		n.inTurn = false
		if err != nil && !n.diskFault.triggered && !errors.Is(err, errPowerLoss) {
			n.w.violate("%w: turn failed on a good disk: %w", broke, err)
		}
	}()
	defer recoverPanic(&err)
	n.worker.SetTime(n.clock())
	for _, fn := range inbox {
		fn(n.worker)
	}
	return n.worker.Turn(n.clock())
}

// recoverPanic converts a panic, which usually is a failed assertion in raft, into an error.
func recoverPanic(err *error) {
	r := recover()
	if _, off := r.(powerLoss); off {
		*err = errPowerLoss
		return
	}
	if r != nil {
		*err = panicError(r)
	}
}

func panicError(value any) error { return fmt.Errorf("panic: %v\n%s", value, debug.Stack()) }

// receiveSnapshot stores a snapshot and passes it to the worker.
func (n *node) receiveSnapshot(p ring.PartitionID, body, data []byte) {
	if _, err := snapshot.Verify(bytes.NewReader(data)); err != nil {
		n.w.violate("snapshot of partition %d for node %s: %w", p, n.name, err)
		return
	}
	_, m, err := wire.DecodeRaft(body)
	if err != nil {
		n.w.violate("decode snapshot message: %w", err)
		return
	}
	s := n.disk.addSnapshot(data)
	n.w.traceEvent("snapshot", uint64(n.index)<<32|uint64(p), m.GetSnapshot().GetMetadata().GetIndex())
	n.enqueue(func(wk *worker.Worker) { wk.DeliverSnapshot(p, m, s) })
}
