// Package upkeep keeps a node's replicas fit to serve: it guards and frees disk space, repairs damaged replicas from other nodes, and
// says when the node has caught up after its start. It changes replicas only through the worker.
package upkeep

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// diskInterval is the time between two measurements of the disk. At full speed a node writes some ten MiB in that time.
const diskInterval = 200 * time.Millisecond

// DiskGuard restricts the node while disks fill up: this node's, or those of other nodes, which gossip tells. The
// reserve is --min-free-bytes.
//
//	free space               usage   as a leader                                           as a follower
//	the reserve or more      normal  everything                                            everything
//	less                     low     transfers leadership to voters with space; until      no new replicas and snapshots
//	                                 then takes puts while a majority of voters has space
//	less than half           tight   no puts                                               no entries that need space: it falls behind
//	less than a quarter      full    reads only                                            only empty entries of new leaders
//
// Renewals are admitted until a majority is tight, so the space below that is left to deletes. A tight follower still takes them: one that
// was admitted a moment earlier must not block the deletes behind it.
//
// The metadata group is exempt: it is small, and needed for repairs. A node that fell behind while tight cannot apply the
// deletions behind puts that do not fit: it needs space from outside. A failed write of the raft log stops the node.
type DiskGuard struct {
	proc *local.Process
	*diskspace.Monitor
	router   *router.Router
	executor *executor.Executor
	gossip   *gossip.Gossip
	scarce   atomic.Pointer[scarceDisks]
}

// NewDiskGuard returns a DiskGuard. Watch must run.
func NewDiskGuard(p *local.Process, m *diskspace.Monitor, r *router.Router, e *executor.Executor, g *gossip.Gossip) *DiskGuard {
	d := &DiskGuard{proc: p, Monitor: m, router: r, executor: e, gossip: g}
	d.scarce.Store(new(scarceDisks))
	return d
}

// Watch measures the disk until the node stops, and tells the worker how full it and those of the other nodes are.
func (d *DiskGuard) Watch() {
	published := worker.Normal
	for {
		if err := d.measure(); err != nil {
			d.proc.Fail(err)
			return
		}
		before := d.scarce.Swap(d.findScarce())
		if usage, low := d.Usage(), d.LowDiskNodes(); usage != published || !slices.Equal(low, before.from[worker.Low]) {
			published = usage
			d.executor.Do(func(w *worker.Worker) { w.SetDiskUsage(usage, low) })
		}
		if !routine.Sleep(d.proc.Context(), diskInterval) {
			return
		}
	}
}

// measure measures the disk, and tells the other nodes if its usage has changed.
func (d *DiskGuard) measure() error {
	before := d.Usage()
	if err := d.Measure(); err != nil {
		return err
	}
	now := d.Usage()
	if now == before {
		return nil
	}
	d.proc.Logger.Warn("disk space changed: "+consequence(now), "space", now.String(), "was", before.String(),
		"free_bytes", d.FreeBytes(), "reserve_bytes", d.Reserve())
	return d.gossip.UpdateMeta()
}

func consequence(s worker.DiskUsage) string {
	switch s {
	case worker.Low:
		return "giving leaderships away; writes are refused where too few replicas have room"
	case worker.Tight:
		return "taking reads and deletes only; replicas here fall behind"
	case worker.Full:
		return "taking reads only"
	}
	return "there is room for everything"
}

// scarceDisks lists the nodes that may not store a command.
type scarceDisks struct {
	from [worker.Full + 1][]ring.NodeID // those whose disks have at least each usage, in order
	down []ring.NodeID
}

func (s *scarceDisks) add(node ring.NodeID, usage worker.DiskUsage) {
	for u := worker.Low; u <= usage && node != 0; u++ {
		at, _ := slices.BinarySearch(s.from[u], node)
		s.from[u] = slices.Insert(s.from[u], at, node)
	}
}

// findScarce returns the nodes whose disks fill up, as far as this node has heard.
func (d *DiskGuard) findScarce() *scarceDisks {
	var s scarceDisks
	self := d.proc.ID()
	s.add(self, d.Usage())
	members := d.gossip.Members()
	for _, m := range members {
		switch {
		case m.Node == self:
		case !m.Alive:
			if !slices.ContainsFunc(members, func(o gossip.Member) bool { return o.Alive && o.Node == m.Node }) {
				s.down = append(s.down, m.Node)
			}
		case m.FullDisk:
			s.add(m.Node, worker.Full)
		case m.TightDisk:
			s.add(m.Node, worker.Tight)
		case m.LowDisk:
			s.add(m.Node, worker.Low)
		}
	}
	return &s
}

// LowDiskNodes are the nodes whose disks are nearly full, in order.
func (d *DiskGuard) LowDiskNodes() []ring.NodeID { return d.scarce.Load().from[worker.Low] }

// FullDiskNodes are those among LowDiskNodes that store nothing.
func (d *DiskGuard) FullDiskNodes() []ring.NodeID { return d.scarce.Load().from[worker.Full] }

// readOnly reports whether this node takes no commands at all.
func (d *DiskGuard) readOnly() bool { return d.Usage() == worker.Full }

// Admit returns diskspace.ErrFull for a command that a group led here has no space for, or replica.ErrDropped if only this node has
// none: then another one is about to lead.
func (d *DiskGuard) Admit(p ring.PartitionID, cmd []byte) error {
	switch space := command.SpaceOf(cmd); {
	case p == ring.MetaPartition:
	case space != command.SpaceNone && d.lacksMajority(p, worker.Tight):
		return diskspace.ErrFull
	case space != command.SpaceNew && !d.readOnly():
	case d.lacksMajority(p, worker.Low):
		return diskspace.ErrFull
	case d.Usage() >= worker.Tight:
		return replica.ErrDropped
	}
	return nil
}

// AdmitWrite is Admit for puts, deletes and prepares. It also refuses a delete that no majority of the replicas would
// store: its outcome would be unknown.
func (d *DiskGuard) AdmitWrite(p ring.PartitionID, cmd []byte) error {
	if p != ring.MetaPartition && !command.NeedsSpace(cmd) && d.Full(p) {
		return diskspace.ErrFull
	}
	return d.Admit(p, cmd)
}

// Full reports whether full disks leave p without a majority, so that it takes not even a delete.
func (d *DiskGuard) Full(p ring.PartitionID) bool { return d.lacksMajority(p, worker.Full) }

// lacksMajority reports whether disks with this usage or more leave a partition without a majority. Otherwise writes could be admitted that
// no majority can store. Beside a tight disk, a node that is down has no room either: an entry that needs that disk would block the deletes
// behind it, or take their space.
func (d *DiskGuard) lacksMajority(p ring.PartitionID, usage worker.DiskUsage) bool {
	s := d.scarce.Load()
	if len(s.from[usage]) == 0 {
		return false
	}
	nodes := d.router.ReplicaNodes(p)
	scarce, down := 0, 0
	for _, id := range nodes {
		switch {
		case slices.Contains(s.from[usage], id):
			scarce++
		case usage >= worker.Tight && slices.Contains(s.down, id):
			down++
		}
	}
	return scarce > 0 && len(nodes)-scarce-down <= len(nodes)/2
}
