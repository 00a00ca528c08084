package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/diskspace"
	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// diskInterval is the time between two measurements of the disk. At full speed a node writes some ten MiB in that time.
const diskInterval = 200 * time.Millisecond

// diskGuard restricts the node while disks fill up: this node's, or those of other nodes, which gossip tells. The
// reserve is --min-free-bytes.
//
//	free space               usage   as a leader                                           as a follower
//	the reserve or more      normal  everything                                            everything
//	less                     low     transfers leadership to voters with space; until      no new replicas and snapshots
//	                                 then takes puts while a majority of voters has space
//	less than half           tight   no puts                                               no entries that need space: it falls behind
//	less than a quarter      full    reads only                                            only empty entries of new leaders
//
// The metadata group is exempt: it is small, and needed for repairs. A node that fell behind while tight cannot apply the
// deletions behind puts that do not fit: it needs space from outside. A failed write of the raft log stops the node.
type diskGuard struct {
	*localNode
	*diskspace.Monitor
	router   *router.Router
	executor *executor.Executor
	lowDisk  atomic.Pointer[[]ring.NodeID] // nodes whose disks are nearly full, in order
	fullDisk atomic.Pointer[[]ring.NodeID] // those among them that store nothing
}

// watch measures the disk until the node stops, and tells the worker how full it and those of the other nodes are.
func (d *diskGuard) watch() {
	ticker := time.NewTicker(diskInterval)
	defer ticker.Stop()
	published := worker.Normal
	for {
		if err := d.measure(); err != nil {
			d.fail(err)
			return
		}
		low, full := d.findLowDisk()
		d.fullDisk.Store(&full)
		if usage := d.Usage(); usage != published || !slices.Equal(low, d.lowDiskNodes()) {
			published = usage
			d.lowDisk.Store(&low)
			d.executor.Do(func(w *worker.Worker) { w.SetDiskUsage(usage, low) })
		}
		select {
		case <-d.ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// measure measures the disk, and tells the other nodes if its usage has changed.
func (d *diskGuard) measure() error {
	before := d.Usage()
	if err := d.Measure(); err != nil {
		return err
	}
	now := d.Usage()
	if now == before {
		return nil
	}
	d.logger.Warn("disk space changed: "+consequence(now), "space", now.String(), "was", before.String(),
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

// findLowDisk lists the nodes whose disks are nearly full, in order, and those that store nothing, as far as this node has heard.
func (d *diskGuard) findLowDisk() (low, full []ring.NodeID) {
	self := d.self()
	if self != 0 && d.Usage() > worker.Normal {
		low = append(low, self)
	}
	if self != 0 && d.readOnly() {
		full = append(full, self)
	}
	for _, m := range d.gossip.Members() {
		if !m.Alive || m.Node == 0 || m.Node == self {
			continue
		}
		if m.LowDisk {
			low = append(low, m.Node)
		}
		if m.FullDisk {
			full = append(full, m.Node)
		}
	}
	slices.Sort(low)
	return low, full
}

func (d *diskGuard) lowDiskNodes() []ring.NodeID { return listed(&d.lowDisk) }

func listed(p *atomic.Pointer[[]ring.NodeID]) []ring.NodeID {
	if list := p.Load(); list != nil {
		return *list
	}
	return nil
}

// readOnly reports whether this node takes no commands at all.
func (d *diskGuard) readOnly() bool { return d.Usage() == worker.Full }

// admit returns ErrDiskFull for a command that a group led here has no space for, or replica.ErrDropped if only this node has
// none: then another one is about to lead.
func (d *diskGuard) admit(p ring.PartitionID, cmd []byte) error {
	if p == ring.MetaPartition || !d.readOnly() && !command.NeedsSpace(cmd) {
		return nil
	}
	switch {
	case d.lacksMajority(p, d.lowDiskNodes()):
		return ErrDiskFull
	case d.Usage() >= worker.Tight:
		return replica.ErrDropped
	}
	return nil
}

// admitWrite is admit for writes outside of transactions and locks. It also refuses a delete that no majority of the replicas would
// store: its outcome would be unknown.
func (d *diskGuard) admitWrite(p ring.PartitionID, cmd []byte) error {
	if p != ring.MetaPartition && !command.NeedsSpace(cmd) && d.lacksMajority(p, listed(&d.fullDisk)) {
		return ErrDiskFull
	}
	return d.admit(p, cmd)
}

// lacksMajority reports whether no majority of a partition's replicas is outside of these nodes. Otherwise writes could be admitted that
// no majority can store.
func (d *diskGuard) lacksMajority(p ring.PartitionID, without []ring.NodeID) bool {
	if len(without) == 0 {
		return false
	}
	nodes := d.router.ReplicaNodes(p)
	room := 0
	for _, id := range nodes {
		if !slices.Contains(without, id) {
			room++
		}
	}
	return room <= len(nodes)/2
}
