package cluster

import (
	"github.com/ringkv/ringkv/cluster/repair/vacuum"
)

// Vacuums starts, lists and cancels vacuums, for the server of this module.
func (n *Node) Vacuums() *vacuum.Vacuums { return n.vacuums }

func (n *Node) buildVacuums() {
	n.vacuums = vacuum.New(vacuum.Config{
		Context: n.ctx, Go: n.tasks.Go, Logger: n.logger, Router: n.router, Executor: n.executor, Store: n.store, Member: n.proc.IsMember,
		Level: n.peers.ClusterLevel, Alive: n.liveness.Alive, Archives: n.archives.List, Standby: n.standby.Progress,
		DataDir: n.cfg.DataDir, DiskUsage: n.disk.Usage, View: n.engine.View, Tables: n.tables, Changes: n.changes, Readers: n.longReaders,
	})
}

// longReaders names the work for which other nodes or clients keep a view of this node's engine open.
func (n *Node) longReaders() (names []string) {
	if n.backupViews.Open() > 0 {
		names = append(names, "a backup")
	}
	if n.lister.OpenViews() > 0 {
		names = append(names, "a snapshot listing", "a total")
	}
	if n.snapshots.Sending() {
		names = append(names, "a raft snapshot")
	}
	return names
}
