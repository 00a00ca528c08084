package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/members/balancer"
	"github.com/ringkv/ringkv/cluster/members/formation"
	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/repair/lostkeys"
	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/cluster/repair/selfcheck"
	"github.com/ringkv/ringkv/cluster/repair/upkeep"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/indexes"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/reports"
	"github.com/ringkv/ringkv/cluster/requests/tokens"
	"github.com/ringkv/ringkv/cluster/requests/totaling"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// buildParts builds the parts above the disk and the connections, each from those before it. They register their requests with the
// router and the peer port. None runs before begin.
func (n *Node) buildParts() (err error) {
	n.formation, err = formation.New(formation.Config{
		DataDir: n.cfg.DataDir, StartTime: n.startTime,
		Name: n.cfg.Name, Expect: n.cfg.Expect, Join: n.cfg.Join, Partitions: n.cfg.Partitions, Replicas: n.cfg.Replicas,
		Identity: n.proc.Identity, JoinRequest: n.joinRequest, GossipAddr: n.gossip.Addr, OwnAddr: n.gossipAddr,
		Members: n.gossip.Joinable, InvitedTo: n.invitations.Cluster,
		Client: n.peers.Client(), Fail: n.proc.Fail, Logger: n.logger, Level: n.cfg.FoundingLevel,
	}, n.proc.Identity().Member())
	if err != nil {
		return err
	}
	n.formation.Handle(n.peers.Handle)
	n.buildUpkeep()
	data := keys.Config{
		Router: n.router, Executor: n.executor, Engine: n.cfg.readEngine(n.engine),
		Admit: n.disk.Admit, AdmitWrite: n.disk.AdmitWrite, DiskUsage: n.disk.Usage, Corrupt: n.scrubber.Report,
	}
	n.store = keys.NewStore(data)
	n.lister = listing.New(listing.Config{
		Config: data, Changes: n.changes, Level: n.peers.ClusterLevel, Views: n.memory.Views, Context: n.ctx, Go: n.tasks.Go,
	}, n.store)
	n.txns = keys.NewTxns(data, n.answerTxn)
	n.ports = keys.NewPorts(data)
	n.reserved = keys.NewReservations(data)
	n.tokens = tokens.New(data, n.store, n.lister, n.txns, n.peers.ClusterLevel)
	n.consumers = reports.NewGroups(reports.GroupsConfig{
		Config: data, Store: n.store, Lister: n.lister, Member: n.proc.IsMember, Level: n.peers.ClusterLevel, Full: n.disk.Full,
		Refuses: func() bool { return n.Restoring() || n.Suspended() }, Logger: n.logger,
	})
	n.liveness = membership.NewLiveness(n.proc, n.router, n.peers, n.gossip)
	n.buildIndexes()
	n.buildMonitor()
	n.buildMembership()
	n.batches = keys.NewBatches(n.store)
	n.locks = keys.NewLocks(data, n.incarnation.Wait)
	n.watches = keys.NewWatchSource(data, n.changes, n.ClusterID, n.ctx.Done())
	n.hub = watch.New(watch.Config{
		Cluster: n.watches, MaxWatchers: n.cfg.MaxWatchers, Memory: n.memory.Watches, Logger: n.logger,
	})
	n.backupViews = backups.NewViews(n.backupConfig())
	n.backups = backups.NewTaker(n.backupConfig(), n.backupViews, n.backupViews.Ask)
	n.archives = backups.NewArchives(n.backupConfig())
	n.restores = backups.NewRestorer(n.backupConfig())
	n.standby = backups.NewStandby(n.restores)
	n.buildVacuums()
	n.readiness = upkeep.NewReadiness(upkeep.ReadinessConfig{
		Process: n.proc, Router: n.router, Executor: n.executor, Engine: n.engine, Incarnation: n.incarnation,
		ReadState: n.clusterState.ReadState, AppliedIndex: n.watches.AppliedIndex, NotMember: n.joiner.NotMember,
		Quarantine: n.duplicates.QuarantineError, LeaderIndexes: n.watches.LeaderIndexes,
	})
	return nil
}

func (n *Node) buildUpkeep() {
	n.disk = upkeep.NewDiskGuard(n.proc, n.space, n.router, n.executor, n.gossip)
	n.compactor = upkeep.NewCompactor(n.proc, n.space, n.executor, n.tables, n.changes)
	n.scrubber = scrub.New(scrub.Config{
		Interval: n.cfg.ScrubInterval, DataDir: n.cfg.DataDir, Engine: n.engine, Tables: n.tables,
		Replicas: upkeep.DamageMarks{Executor: n.executor}, Logger: n.logger, Unverified: n.tables.DiskBytes() > checkedAtStart,
		RebuildIndex: func() { n.executor.Do((*worker.Worker).RebuildIndex) }, Jobs: n.proc.Jobs, Room: n.space.Room,
		RebuildFieldIndexes: func() { n.executor.Do((*worker.Worker).RebuildFieldIndexes) },
	})
	n.snapshots = n.newSnapshots()
	n.snapshots.Handle(n.peers.Handle)
	n.copyReports = upkeep.NewCopyReports(n.proc, n.router, n.executor, n.snapshots)
	n.repairer = upkeep.NewRepairer(n.proc, n.router, n.executor, n.snapshots, n.engine, n.space, n.cfg.stallTimeout)
	n.lost = lostkeys.New(lostkeys.Config{
		Process: n.proc, Router: n.router, Executor: n.executor, Engine: n.engine, Tables: n.tables, Files: n.files, Disk: n.space,
	})
	n.checker = selfcheck.New(selfcheck.Config{
		Interval: n.cfg.ScrubInterval, Self: n.proc.ID, Build: n.cfg.Version, Router: n.router, Executor: n.executor, Engine: n.engine,
		Limit: n.scrubber.Limit, Usage: n.space.Usage, Corrupt: n.scrubber.Report, Replace: n.repairer.Replace, Logger: n.logger,
		Jobs: n.proc.Jobs,
	})
}

func (n *Node) buildIndexes() {
	n.indexes = indexes.New(indexes.Config{
		Router: n.router, Executor: n.executor, Store: n.store, View: n.engine.View, Alive: n.liveness.Alive,
		Level: n.peers.ClusterLevel, Behind: n.tokens.Behind,
	})
	n.queries = indexes.NewReader(indexes.ReaderConfig{
		Router: n.router, Executor: n.executor, Lister: n.lister, Known: n.indexes.Known, Corrupt: n.scrubber.Report, Logger: n.logger,
	})
	n.totals = totaling.New(totaling.Config{
		Router: n.router, Lister: n.lister, Level: n.peers.ClusterLevel, Idle: n.executor.Idle, Corrupt: n.scrubber.Report,
		Refusal: n.queries.Refusal,
	})
}

func (n *Node) buildMonitor() {
	n.addressCheck = membership.NewAddressCheck(n.proc, n.router, n.peers, n.gossip, n.duplicates, n.cfg.lookupHost)
	n.balancer = balancer.New(balancer.Config{
		Self: n.proc.ID, Now: n.executor.Now, Router: n.router, Peers: n.peers, Alive: n.liveness.Alive, LowDisk: n.disk.LowDiskNodes,
		Advise: func(a leaders.Advice) {
			n.executor.AskLast(a.Sick)
			n.executor.Do(func(w *worker.Worker) { w.Advise(a.Sick, a.Moved) })
		},
		Logger: n.logger,
	})
	n.monitor = monitor.New(monitor.Config{
		Context: n.ctx, Self: n.proc.ID, Member: n.proc.IsMember, Version: n.cfg.Version, CertificateExpiry: n.cfg.CertificateExpiry,
		Router: n.router, Executor: n.executor, Disk: n.space, Recorder: &n.recorder, Sick: n.balancer.Sick,
		Alive: n.liveness.Alive, LowDisk: n.disk.LowDiskNodes, Peers: n.peers.Peers, Copies: n.snapshots.Copies, Received: n.snapshots.Received,
		DataBytes: n.engine.DiskBytes, Damaged: func() int { return n.scrubber.Stats().Damaged }, Unequal: n.unequalPartitions,
		Lacks:          n.snapshots.Lacks,
		View:           n.engine.View,
		MetadataBehind: n.tokens.Behind,
		Archives:       func() []backups.Archive { return n.archives.List() },
		Vacuums:        func() []vacuumstatus.Vacuum { return n.vacuums.Known() },
		VacuumFailures: func() []vacuumstatus.Failure { return n.vacuums.Failures() },
		ConsumerGroups: n.consumers.List,
		Indexes:        n.indexes.Statuses,
		Standby:        n.standbyHealth,
		Switchover:     func(ctx context.Context) (standby.Switchover, error) { return n.restores.Switchover(ctx) },
		StandbyStatus:  func(ctx context.Context) (standby.Status, error) { return n.standby.Progress(ctx) }, // it is built later
		WrongAddresses: n.addressCheck.Wrong,
		CPUThrottled:   n.cfg.CPUThrottled,
		Jobs:           n.proc.Jobs,
		Traffic:        n.traffic,
	})
}

func (n *Node) buildMembership() {
	n.clusterState = membership.NewClusterState(n.proc, n.router, n.store, n.peers.ClusterLevel)
	n.addresses = membership.NewAddresses(n.proc, n.router, n.peers, n.gossip, n.duplicates)
	n.incarnation = membership.NewIncarnation(n.proc, n.router, n.executor, n.clusterState, n.liveness, n.duplicates, n.joinRequest)
	n.upgrades = membership.NewUpgrades(n.proc, n.router, n.executor, n.clusterState, n.peers, n.duplicates)
	n.groups = membership.NewGroups(n.router, n.executor, n.monitor)
	n.members = membership.NewMembers(n.proc, n.router, n.clusterState, n.liveness, n.monitor, n.groups, n.cfg.CopyBytesPerSecond)
	n.joiner = membership.NewJoiner(membership.JoinerConfig{
		Process: n.proc, Peers: n.peers, Gossip: n.gossip, Formation: n.formation, Invitations: n.invitations, Request: n.joinRequest,
		Join: n.cfg.Join, Expect: n.cfg.Expect, ForceReplace: n.cfg.ForceReplace,
	})
	admitter := membership.NewAdmitter(n.router, n.peers, n.clusterState, n.liveness, n.monitor, n.groups, n.addressCheck)
	n.controller = membership.NewController(membership.ControllerConfig{
		Process: n.proc, Router: n.router, Executor: n.executor, Gossip: n.gossip, State: n.clusterState,
		Liveness: n.liveness, Groups: n.groups, Admitter: admitter, Addresses: n.addresses, Incarnation: n.incarnation, Upgrades: n.upgrades,
		Request: n.joinRequest, Version: n.cfg.Version, DeadAfter: n.cfg.DeadAfter, UpgradeWait: n.cfg.UpgradeWait,
	})
}

func (n *Node) backupConfig() backups.Config {
	return backups.Config{
		Name: n.cfg.Name, DataDir: n.cfg.DataDir, Router: n.router, Executor: n.executor, Store: n.store, Txns: n.txns, Tokens: n.tokens,
		Indexes: n.indexes, Lister: n.lister, Changes: n.changes, View: n.engine.View, AppliedIndexes: n.watches.AppliedIndexes,
		Member: n.proc.IsMember, Level: n.peers.ClusterLevel, Memory: n.memory, DiskUsage: n.disk.Usage, Corrupt: n.scrubber.Report,
		Context: n.ctx, Go: n.tasks.Go, Logger: n.logger, Suspended: n.Suspended, DisksFull: n.disk.Full,
	}
}

func (n *Node) newSnapshots() *transfer.Service {
	n.files = transfer.NewDir(datadir.Snapshots(n.cfg.DataDir), n.space.Usage)
	return transfer.New(transfer.Config{
		Context: n.ctx, Go: n.tasks.Go, Files: n.files, Disk: n.space, Stored: n.storedBytes, Memory: n.memory.Peers,
		StallTimeout: n.cfg.stallTimeout, BytesPerSecond: n.cfg.CopyBytesPerSecond, Client: n.peers.Client(), Addr: n.addrOf,
		Member: n.proc.IsMember, ClusterID: n.ClusterID, Jobs: n.proc.Jobs,
		LedElsewhere: func(p ring.PartitionID) ring.NodeID {
			if leader := n.router.Leader(p); leader != n.ID() {
				return leader
			}
			return 0
		},
		Entries:    func(p ring.PartitionID) (int64, bool) { return n.indexes.Entries(p) }, // it is built later
		LeaderView: n.viewToCopy,
		Install: func(p ring.PartitionID, m *raftpb.Message, f transfer.File) error {
			if !n.executor.Do(func(w *worker.Worker) { w.DeliverSnapshot(p, m, f) }) {
				return router.ErrClosed
			}
			return nil
		},
		ReportCorrupt: n.scrubber.Report,
		Logger:        n.logger,
	})
}

// storedBytes returns the size of the keys and values that the engine has of p; 0 if that is not known.
func (n *Node) storedBytes(p ring.PartitionID) int64 {
	v := n.engine.View()
	defer v.Close()
	m, _ := layout.ReadMeta(v, p)
	return int64(m.Bytes)
}

// viewToCopy returns the state of p for a member whose replica is damaged. Any healthy replica gives it: a leader or a learner may
// have the only whole one. A leader's has everything acknowledged.
func (n *Node) viewToCopy(ctx context.Context, p ring.PartitionID) (engine.View, error) {
	leader, err := executor.Ask(ctx, n.executor, func(w *worker.Worker) ring.NodeID { return w.Leader(p) })
	if err == nil && leader == n.ID() {
		_, err = n.executor.ConfirmRead(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	if n.executor.Damaged(p) {
		return nil, fmt.Errorf("this replica of partition %d is damaged as well", p)
	}
	v := n.engine.View()
	if _, err := keyread.ReplicaMeta(v, p); err != nil {
		v.Close()
		return nil, err
	}
	return v, nil
}

// addrOf returns the address of a member's peer port: that of the stream to it, which follows a node that moves. While there is a stream,
// that is an IP address, because the member's name may lead to other machines too.
func (n *Node) addrOf(id ring.NodeID) (string, error) {
	if p, ok := n.peers.Peer(id); ok {
		return cmp.Or(p.Resolved, p.Addr), nil
	}
	if s := n.router.State(); s != nil {
		if m, ok := s.Node(id); ok {
			return m.Peer, nil
		}
	}
	return "", fmt.Errorf("node %d is no member", id)
}

// unequalPartitions are the partitions that this node leads and whose replicas differ. It returns nil if none was compared.
func (n *Node) unequalPartitions() []int {
	compared := n.checker.Stats().Unequal
	if len(compared) == 0 {
		return nil
	}
	out := []int{} // not nil
	for p, n := range compared {
		if n > 0 {
			out = append(out, int(p))
		}
	}
	slices.Sort(out)
	return out
}
