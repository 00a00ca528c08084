// Package cluster is a node: it opens the disk and the connections, gives each part of the node what it needs, and stops them.
//
// What the nodes must agree on is decided elsewhere: members and placement by the metadata group (cluster/replication/meta), what is
// committed by raft (cluster/replication/replica), what is stored by the state machine (storage). What a node knows of other nodes are
// hints: a wrong one costs a round trip, never a wrong answer.
//
// Requests take this way: api.go passes them to a part such as cluster/requests/keys, which has cluster/replication/router find a node that
// can answer. That node's cluster/replication/executor executes the request on its replicas.
package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/members/balancer"
	"github.com/ringkv/ringkv/cluster/members/formation"
	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/repair/lostkeys"
	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/cluster/repair/selfcheck"
	"github.com/ringkv/ringkv/cluster/repair/upkeep"
	"github.com/ringkv/ringkv/cluster/repair/vacuum"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/requests/indexes"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/reports"
	"github.com/ringkv/ringkv/cluster/requests/tokens"
	"github.com/ringkv/ringkv/cluster/requests/totaling"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/raftlog"
	"github.com/ringkv/ringkv/storage/writeback"
)

// Node is one running node. All methods may be called from any goroutine.
type Node struct {
	cfg       Config
	logger    *slog.Logger
	startTime time.Time
	memory    *budget.Budget
	proc      *local.Process
	ctx       context.Context // of proc: ends when the node stops
	tasks     sync.WaitGroup  // goroutines that Close waits for

	// The parts, in the order in which they are built. Each uses only earlier ones; callbacks.go has the events that go the other way.
	router   *router.Router
	executor *executor.Executor

	space   *diskspace.Monitor
	tables  *badgerdb.Engine
	engine  *writeback.Engine // writes to tables
	log     *raftlog.Log
	changes *changelog.Log

	invitations *membership.Invitations
	peers       *transport.Transport
	duplicates  *membership.Duplicates
	gossip      *gossip.Gossip
	formation   *formation.Formation

	disk        *upkeep.DiskGuard
	compactor   *upkeep.Compactor
	scrubber    *scrub.Scrubber
	files       *transfer.Dir
	snapshots   *transfer.Service
	repairer    *upkeep.Repairer
	copyReports *upkeep.CopyReports
	checker     *selfcheck.Checker
	lost        *lostkeys.Service

	liveness     *membership.Liveness
	addressCheck *membership.AddressCheck
	balancer     *balancer.Balancer
	monitor      *monitor.Monitor

	store        *keys.Store
	clusterState *membership.ClusterState
	addresses    *membership.Addresses
	incarnation  *membership.Incarnation
	upgrades     *membership.Upgrades
	groups       *membership.Groups
	members      *membership.Members
	joiner       *membership.Joiner
	controller   *membership.Controller

	lister      *listing.Lister
	batches     *keys.Batches
	txns        *keys.Txns
	reserved    *keys.Reservations
	ports       *keys.Ports
	locks       *keys.Locks
	watches     *keys.WatchSource
	tokens      *tokens.Tokens
	indexes     *indexes.Registry
	queries     *indexes.Reader
	totals      *totaling.Totaler
	backupViews *backups.Views
	backups     *backups.Taker
	archives    *backups.Archives
	consumers   *reports.Groups
	restores    *backups.Restorer
	standby     *backups.Standby
	vacuums     *vacuum.Vacuums
	hub         *watch.Hub
	readiness   *upkeep.Readiness

	timings   timings
	recorder  monitor.Recorder
	traffic   *traffic.Board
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
	startTime := time.Now()
	proc, err := local.Open(cfg.DataDir, cfg.Name, cfg.Logger)
	if err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, logger: cfg.Logger, startTime: startTime, memory: budget.New(cfg.MemoryBytes), proc: proc, ctx: proc.Context(),
		router: router.New(proc.ID), traffic: traffic.NewBoard(), stopped: make(chan struct{}),
	}
	n.router.SetCatchingUp(true)
	n.traffic.Gate = admission.New(n.capacity)
	n.executor = executor.New(executor.Config{Tick: cfg.Tick, StartTime: startTime, Router: n.router, QueueBytes: n.memory.QueueBytes})
	// The node makes no promise before begin. So both searches for another process with its identity come first, and the one at its
	// former address comes before gossip announces this process.
	for _, step := range []func() error{
		n.openDisk, n.checkOthersFollow, n.openPeers, n.checkFormerAddress, n.openGossip, n.buildParts, n.checkGossip, n.begin,
	} {
		if err := step(); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}
	return n, nil
}
