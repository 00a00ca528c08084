package worker

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// DiskUsage is a level of disk fullness. The worker's caller measures it. Each level allows less than the one before.
type DiskUsage uint8

// The levels.
const (
	Normal DiskUsage = iota
	Low              // transfers leaderships to other nodes, and takes no snapshots
	Tight            // takes no entries that need space, so its replicas fall behind
	Full             // takes only messages that leaders need to stay elected, and does no maintenance
)

func (s DiskUsage) String() string {
	if s <= Full {
		return [...]string{"normal", "low", "tight", "full"}[s]
	}
	return "unknown"
}

// SetDiskUsage sets the level of this node, and the nodes whose disks are nearly full, this one included. Those nodes transfer
// their leaderships.
func (w *Worker) SetDiskUsage(usage DiskUsage, lowDisk []ring.NodeID) {
	for _, g := range w.replicas.sorted {
		if g.rep.Leading() && !slices.Equal(w.placement.lowDisk, lowDisk) {
			g.rep.SkipReconfigureDelay()
		}
	}
	w.diskUsage, w.placement.lowDisk = usage, lowDisk
}

// StoredBytes returns the size of all keys and values on this node.
func (w *Worker) StoredBytes() uint64 {
	var total uint64
	for _, g := range w.replicas.sorted {
		total += g.part.Meta().Bytes
	}
	return total
}

// rejectsEntries reports whether a message has entries for which this node lacks disk space. The message is dropped. The leader
// sends it again with every heartbeat interval. The metadata group always gets its entries: it is small, and every repair needs
// it.
func (s DiskUsage) rejectsEntries(p ring.PartitionID, m *raftpb.Message) bool {
	if s < Tight || p == ring.MetaPartition || m.GetType() != raftpb.MsgApp {
		return false
	}
	return slices.ContainsFunc(m.GetEntries(), func(e *raftpb.Entry) bool {
		plain := e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0
		return plain && (s == Full || command.NeedsSpace(e.GetData()))
	})
}
