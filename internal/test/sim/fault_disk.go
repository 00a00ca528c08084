package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/memdb"
)

// fillDisk reduces the free space of a node's disk for a while. A full disk may also fail.
func (w *world) fillDisk() {
	n := w.randomNode()
	if n == nil || n.diskUsage != worker.Normal {
		return
	}
	w.stats.FullDisks++
	n.diskUsage = worker.Low + worker.DiskUsage(w.rng.IntN(3))
	w.traceEvent("disk usage", uint64(n.index), uint64(n.diskUsage))
	if n.diskUsage == worker.Full && n.diskFault.remaining < 0 && !n.diskFault.triggered && w.chance(0.3) {
		n.diskFault = diskFault{remaining: w.rng.IntN(60), takesEffect: w.chance(0.5)}
	}
	w.announceDiskUsage()
	pid := n.pid
	w.after(w.randomDuration(300*time.Millisecond, 5*time.Second), func() {
		if n.pid == pid && n.diskUsage != worker.Normal {
			n.diskUsage = worker.Normal
			w.announceDiskUsage()
		}
	})
}

// announceDiskUsage tells every node, with a delay, the current disk usage of itself and the others.
func (w *world) announceDiskUsage() {
	if w.cfg.NoMemtables {
		return // without memtables there are no full disks
	}
	for _, n := range w.runningNodes() {
		pid := n.pid
		w.after(w.randomDuration(0, 300*time.Millisecond), func() {
			if n.pid == pid {
				n.enqueue(n.updateDiskUsage)
			}
		})
	}
}

func (n *node) updateDiskUsage(wk *worker.Worker) { wk.SetDiskUsage(n.diskUsage, n.w.lowDiskNodes()) }

// lowDiskNodes returns the nodes whose disks are nearly full.
func (w *world) lowDiskNodes() (ids []ring.NodeID) {
	for _, n := range w.runningNodes() {
		if n.diskUsage > worker.Normal {
			ids = append(ids, n.id)
		}
	}
	slices.Sort(ids)
	return ids
}

// hasRoomFor reports whether a node accepts a write with its current disk usage. It has the rules of upkeep.DiskGuard.
func (n *node) hasRoomFor(r *request, op *worker.Op) bool {
	if op.Kind != worker.Write || r.group == ring.MetaPartition {
		return true
	}
	return n.diskUsage < worker.Tight || n.diskUsage < worker.Full && !command.NeedsSpace(op.Data)
}

// slowDisks makes the fsyncs of about half of the nodes slow for a while.
func (w *world) slowDisks() {
	w.stats.SlowDisks++
	for _, n := range w.runningNodes() {
		if w.chance(0.5) {
			n.slowDisk()
		}
	}
}

func (n *node) slowDisk() {
	w := n.w
	n.slowFsyncTime = w.randomDuration(20*time.Millisecond, 400*time.Millisecond)
	w.traceEvent("slow disk", uint64(n.index), uint64(n.slowFsyncTime))
	w.after(w.randomDuration(500*time.Millisecond, 4*time.Second), func() { n.slowFsyncTime = 0 })
}

// failDisk makes one of a node's next disk operations fail, at any step of a write or a snapshot installation.
func (w *world) failDisk() {
	n := w.randomNode()
	if n == nil || n.diskFault.remaining >= 0 || n.diskFault.triggered {
		return
	}
	w.traceEvent("disk fault", uint64(n.index), 0)
	n.diskFault = diskFault{remaining: w.rng.IntN(40), syncsOnly: w.chance(0.7), takesEffect: w.chance(0.5)}
}

// diskFault makes a disk fail permanently after a number of operations.
type diskFault struct {
	remaining   int  // successful operations before the failure; -1: no fault
	syncsOnly   bool // count only syncs
	triggered   bool
	takesEffect bool // the failing commit or sync of the engine is durable all the same
}

// failsOperation counts an operation and reports whether it fails.
func (f *diskFault) failsOperation(isSync bool) bool {
	if f.triggered {
		return true
	}
	if f.remaining < 0 || f.syncsOnly && !isSync {
		return false
	}
	f.remaining--
	f.triggered = f.remaining < 0
	return f.triggered
}

// errDisk is returned by a failed disk.
var errDisk = errors.New("disk failed")

func (n *node) fsFails(op memfs.Op, path string) error {
	switch op {
	case memfs.OpWrite, memfs.OpSync, memfs.OpSyncDir, memfs.OpCreate, memfs.OpTruncate:
		if n.diskFault.failsOperation(op == memfs.OpSync) {
			return fmt.Errorf("%s %s: %w", op, path, errDisk)
		}
	}
	return nil
}

func (n *node) commitFails(uint64) memdb.Fault {
	fault := n.engineFails(false)
	if fault != memdb.FaultLost {
		n.flushWritten()
	}
	return fault
}

func (n *node) syncFails() memdb.Fault { return n.engineFails(true) }

func (n *node) engineFails(isSync bool) memdb.Fault {
	switch {
	case !n.diskFault.failsOperation(isSync):
		return memdb.FaultNone
	case n.diskFault.takesEffect:
		return memdb.FaultKept
	}
	return memdb.FaultLost
}

// loseDisk empties a disk; a new node with the same name then joins. It does so only if every group has three voters with intact
// disks.
func (w *world) loseDisk() {
	n := w.randomNode()
	if n == nil || !w.canLoseDisk() {
		return
	}
	w.stats.LostDisks++
	w.traceEvent("lose disk", uint64(n.index), 0)
	n.crash(true)
	n.diskLost = true
	n.disk = newDisk()
	w.after(w.randomDuration(10*time.Millisecond, time.Second), func() { w.join(n.name) })
}

// canLoseDisk reports whether every group has three voters with intact disks, so that one more may be lost.
func (w *world) canLoseDisk() bool {
	s := w.latestState()
	if s == nil || w.cfg.Replicas < 3 { // see changeReplicas
		return false
	}
	for _, p := range w.allGroups() {
		t := targetOf(s, p)
		if len(t.Voters) < 3 || !w.isAtTarget(s, p, t) {
			return false
		}
	}
	return true
}

// isAtTarget reports whether the group's newest leader has exactly the members of t, all with intact disks. The leader must know the
// placement of s: it may have reached an earlier one with fewer voters.
func (w *world) isAtTarget(s *meta.State, p ring.PartitionID, t replica.Target) bool {
	leader, _ := w.leaderOf(p)
	if leader == nil {
		return false
	}
	members, _ := leader.worker.Members(p)
	lost := func(id replica.ID) bool { n := w.nodeByID(id.Node()); return n == nil || n.diskLost }
	return members.AtTarget && members.Epoch == s.Epoch && !slices.ContainsFunc(t.Voters, lost)
}
