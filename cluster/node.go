// Package cluster is a node: it opens the disk and the connections, gives each part of the node what it needs, and stops them.
//
// What the nodes must agree on is decided elsewhere: members and placement by the metadata group (cluster/meta), what is
// committed by raft (cluster/replica), what is stored by the state machine (storage). What a node knows of other nodes are
// hints: a wrong one costs a round trip, never a wrong answer.
//
// Requests take this way: api.go passes them to a part such as cluster/internal/keys, which has cluster/router find a node that
// can answer. That node's cluster/executor executes the request on its replicas.
package cluster

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/cluster/diskspace"
	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/formation"
	"github.com/ringkv/ringkv/cluster/history"
	"github.com/ringkv/ringkv/cluster/internal/backups"
	"github.com/ringkv/ringkv/cluster/internal/balancer"
	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/monitor"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/scrub"
	"github.com/ringkv/ringkv/cluster/selfcheck"
	"github.com/ringkv/ringkv/cluster/transfer"
	"github.com/ringkv/ringkv/cluster/watch"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/raftlog"
	"github.com/ringkv/ringkv/storage/writeback"
)

var _ scrub.Salvager = (*badgerdb.Engine)(nil)

// Node is one running node. All methods may be called from any goroutine.
type Node struct {
	localNode

	engine  *writeback.Engine
	tables  *badgerdb.Engine // under engine, which writes to it
	log     *raftlog.Log
	changes *changelog.Log
	files   *transfer.Dir
	space   *diskspace.Monitor

	router    *router.Router
	executor  *executor.Executor
	snapshots *transfer.Service
	scrubber  *scrub.Scrubber
	checker   *selfcheck.Checker
	monitor   *monitor.Monitor
	balancer  *balancer.Balancer
	formation *formation.Formation
	hub       *watch.Hub

	store   *keys.Store
	lister  *keys.Lister
	txns    *keys.Txns
	locks   *keys.Locks
	watches *keys.WatchSource
	tokens  *keys.Tokens
	groups  groups

	backupViews *backups.Views
	backups     *backups.Taker
	restores    *backups.Restorer

	clusterState clusterState
	members      members
	joiner       joiner
	addresses    addresses
	duplicates   duplicates
	incarnation  incarnation
	controller   controller
	upgrades     upgrades
	readiness    readiness

	disk      diskGuard
	compactor compactor
	restorer  restorer

	timings   timings
	recorder  history.Recorder
	lastStats atomic.Pointer[workerStats]

	stopped  chan struct{} // closed once everything has ended
	closing  sync.Once
	closeErr error
}

// Start opens a node's disk, finishes what a crash interrupted, and begins to serve. A node with an empty data directory forms
// a cluster of its own; with Config.Join it asks to be admitted to one, and with Config.Expect it forms one with others if
// there is none. Until it is a member, its methods return ErrNotMember and Ready says what it waits for.
func Start(cfg Config) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	n := &Node{stopped: make(chan struct{})}
	n.init(cfg)
	n.router = router.New(n.self)
	n.executor = executor.New(executor.Config{Tick: cfg.Tick, StartTime: n.startTime, Router: n.router, QueueBytes: n.memory.QueueBytes})
	if err := n.start(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Node) start() error {
	id, err := datadir.Load(n.cfg.DataDir, n.cfg.Name)
	if err != nil {
		return err
	}
	if err := checkNoConflict(n.cfg.DataDir); err != nil {
		return err
	}
	n.identity.Store(&id)
	if err := n.openDisk(id); err != nil {
		return err
	}
	if err := n.openPeers(); err != nil {
		return err
	}
	if err := n.connect(); err != nil {
		return err
	}
	if err := n.duplicates.checkStart(); err != nil {
		return err
	}
	if err := n.openGossip(); err != nil {
		return err
	}
	if err := n.duplicates.checkGossip(); err != nil {
		return err
	}
	if !id.Member() && len(n.cfg.Join) == 0 && n.cfg.Expect == 0 {
		if err := n.formAlone(); err != nil {
			return err
		}
	}
	if n.identity.Load().Member() || n.cfg.Expect == 0 {
		n.formation.Abstain()
	}
	if n.identity.Load().Member() {
		if err := n.serve(); err != nil {
			return err
		}
		if err := n.gossip.UpdateMeta(); err != nil {
			return err
		}
	}
	n.peers.Start()
	for _, task := range []func(){
		func() { n.formation.Run(n.ctx) },
		n.control,
		n.disk.watch,
		n.compactor.run,
		func() { n.scrubber.Run(n.ctx) },
		func() { n.checker.Run(n.ctx) },
		n.monitor.Run,
		func() { n.balancer.Run(n.ctx) },
		func() { n.balancer.RunPlanner(n.ctx) },
		func() { n.router.Announce(n.ctx, n.leading) },
		n.duplicates.watchQuarantine,
		n.addresses.watch,
		func() { n.router.WatchReach(n.ctx, n.onReach) },
	} {
		n.tasks.Go(task)
	}
	return nil
}

// connect gives each part of the node what it needs, and registers the requests of other nodes.
func (n *Node) connect() (err error) {
	l := &n.localNode
	n.router.Connect(n.peers)
	n.formation, err = n.newFormation()
	if err != nil {
		return err
	}
	n.snapshots = n.newSnapshots()

	n.disk = diskGuard{localNode: l, Monitor: n.space, router: n.router, executor: n.executor}
	n.compactor = compactor{
		localNode: l, disk: n.space, executor: n.executor, engine: n.engine, tables: n.tables, changes: n.changes,
	}
	n.restorer = restorer{l, n.router, n.executor, n.snapshots}
	n.scrubber = scrub.New(scrub.Config{
		Interval: n.cfg.ScrubInterval, DataDir: n.cfg.DataDir, Engine: n.engine, Tables: n.tables,
		Replicas: damageMarks{n.executor}, Restore: n.restorer.repair, Logger: n.logger,
	})
	n.checker = selfcheck.New(selfcheck.Config{
		Interval: n.cfg.ScrubInterval, Self: n.self, Build: n.cfg.Version, Router: n.router, Executor: n.executor, Engine: n.engine,
		Limit: n.scrubber.Limit, Usage: n.disk.Usage, Corrupt: n.scrubber.Report, Replace: n.replaceReplica, Logger: n.logger,
	})

	data := keys.Config{
		Router: n.router, Executor: n.executor, Engine: n.engine,
		Admit: n.disk.admit, AdmitWrite: n.disk.admitWrite, DiskUsage: n.disk.Usage, Corrupt: n.scrubber.Report,
	}
	n.store = keys.NewStore(data)
	n.lister = keys.NewLister(n.store)
	n.tokens = keys.NewTokens(n.lister)
	n.txns = keys.NewTxns(data, n.answerTxn)
	n.locks = keys.NewLocks(data, n.incarnation.wait)
	n.watches = keys.NewWatchSource(data, n.changes, n.ClusterID, n.ctx.Done())
	n.hub = watch.New(watch.Config{Cluster: n.watches, MaxWatchers: n.cfg.MaxWatchers, Memory: n.memory.Watches, Logger: n.logger})
	n.groups = groups{localNode: l, router: n.router, executor: n.executor, clusterState: &n.clusterState}
	n.groups.method = router.Register(n.router, router.NumberMembers,
		router.EncodeNothing, router.DecodeNothing, encodeMembers, decodeMembers, n.groups.membersLocal)
	n.backupViews = backups.NewViews(n.backupConfig())
	n.backups = backups.NewTaker(n.backupConfig(), n.backupViews.Ask)
	n.restores = backups.NewRestorer(n.backupConfig())

	n.clusterState = clusterState{n.store, n.engine}
	n.members = members{localNode: l, router: n.router, clusterState: &n.clusterState}
	n.joiner = joiner{l, &n.clusterState, &n.members, &n.groups, n.formation}
	n.addresses = addresses{localNode: l, router: n.router, duplicates: &n.duplicates}
	n.duplicates = duplicates{
		localNode: l, router: n.router, executor: n.executor, clusterState: &n.clusterState, dialMembers: n.addresses.dialMembers,
	}
	n.incarnation = incarnation{
		localNode: l, clusterState: &n.clusterState, members: &n.members, duplicates: &n.duplicates, known: make(chan struct{}),
	}
	n.balancer = n.newBalancer()
	n.monitor = monitor.New(monitor.Config{
		Context: n.ctx, Self: n.self, Member: n.isMember, Version: n.cfg.Version,
		Router: n.router, Executor: n.executor, Disk: n.space, Recorder: &n.recorder, Sick: n.balancer.Sick,
		Alive: n.members.alive, LowDisk: n.disk.lowDiskNodes, Peers: n.peers.Peers, Copies: n.snapshots.Copies, Received: n.snapshots.Received, CertificateExpiry: n.cfg.CertificateExpiry,
		DataBytes: n.engine.DiskBytes, Damaged: func() int { return n.scrubber.Stats().Damaged }, Unequal: n.unequalPartitions,
	})
	n.groups.monitor, n.members.monitor = n.monitor, n.monitor
	n.upgrades = upgrades{l, n.router, n.executor, &n.clusterState, &n.duplicates}
	n.controller = controller{
		localNode: l, router: n.router, executor: n.executor, clusterState: &n.clusterState, members: &n.members, groups: &n.groups,
		joiner: &n.joiner, addresses: &n.addresses, incarnation: &n.incarnation, upgrades: &n.upgrades,
	}
	n.readiness = readiness{
		localNode: l, router: n.router, executor: n.executor, engine: n.engine, clusterState: &n.clusterState, watches: n.watches,
		duplicates: &n.duplicates, incarnation: &n.incarnation,
	}

	n.formation.Handle(n.peers.Handle)
	n.snapshots.Handle(n.peers.Handle)
	n.peers.Handle("POST "+joinPath, &n.joiner)
	n.peers.Handle("GET "+selfPath, &n.duplicates)
	return nil
}

func (n *Node) backupConfig() backups.Config {
	return backups.Config{
		Name: n.cfg.Name, DataDir: n.cfg.DataDir, Router: n.router, Executor: n.executor, Store: n.store, Txns: n.txns, Tokens: n.tokens,
		Member: n.isMember, Level: n.peers.ClusterLevel, Memory: n.memory, DiskUsage: n.disk.Usage, Corrupt: n.scrubber.Report,
		Context: n.ctx, Go: n.tasks.Go, Logger: n.logger,
	}
}
