package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/cluster/diskspace"
	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/formation"
	"github.com/ringkv/ringkv/cluster/gossip"
	"github.com/ringkv/ringkv/cluster/transfer"
	"github.com/ringkv/ringkv/cluster/transport"
	"github.com/ringkv/ringkv/cluster/wire"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/machine"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/filelock"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
	"github.com/ringkv/ringkv/storage/writeback"
)

func (n *Node) openDisk(id datadir.Identity) (err error) {
	dir := n.cfg.DataDir
	defer func() { err = diskspace.Explain(err, dir) }()
	if !id.Member() {
		if err := datadir.Clear(dir); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(datadir.Snapshots(dir), 0o700); err != nil {
		return fmt.Errorf("create snapshot directory: %w", err)
	}
	if n.space, err = diskspace.New(dir, n.cfg.MinFreeBytes, n.cfg.freeBytes); err != nil {
		return err
	}
	if err := n.space.CheckStart(); err != nil {
		return err
	}
	if n.tables, err = badgerdb.Open(badgerdb.Config{Dir: datadir.Engine(dir), Salvage: true, Logger: n.logger}); err != nil {
		if errors.Is(err, engine.ErrCorrupt) {
			return fmt.Errorf("%w; move the data directory away and start the node with an empty one: it gets its replicas from the other nodes", err)
		}
		return inUse(err, dir)
	}
	n.engine = writeback.New(n.tables)
	if err := n.openLog(id); err != nil {
		return inUse(err, dir)
	}
	if err := datadir.Protect(dir); err != nil { // after the engine, which may create files for all while it converts an old directory
		n.logger.Warn("other users may be able to read this node's data", "data_dir", dir, "err", err)
	}
	n.changes, err = changelog.Open(datadir.Changes(dir), changelog.Options{Logger: n.logger})
	return err
}

// openLog opens the raft log. The engine has the index that the log must have reached.
func (n *Node) openLog(id datadir.Identity) error {
	v := n.engine.View()
	record, err := layout.DurableLogRecord(v)
	v.Close()
	if err != nil && !errors.Is(err, engine.ErrCorrupt) { // if it is lost, the log is checked only by its own checksums
		return fmt.Errorf("open raft log: %w", err)
	}
	n.log, err = raftlog.Open(machine.PartsOf(n.cfg.Machine).LogFS, datadir.RaftLog(n.cfg.DataDir), raftlog.Options{
		SegmentBytes: n.cfg.logSegment(), MustExist: id.Member(), MinRecord: record, OnSync: n.observeFsync,
	})
	return err
}

func inUse(err error, dir string) error {
	if errors.Is(err, filelock.ErrLocked) {
		return fmt.Errorf("data directory %s is in use by another running node: choose another --data-dir (%w)", dir, err)
	}
	return err
}

// openPeers listens for other nodes. Their requests are served once peers.Start is called.
func (n *Node) openPeers() error {
	ln, err := network.Listen(machine.PartsOf(n.cfg.Machine).Network, n.cfg.Peer)
	if err != nil {
		return fmt.Errorf("listen for other nodes (--peer): %w", err)
	}
	n.peers, err = transport.New(transport.Config{
		TLS: n.cfg.PeerTLS, AcceptPlain: n.cfg.AcceptPlain, SendPlain: n.cfg.SendPlain,
		Identity: func() transport.Identity {
			if n.duplicates.quarantined() {
				return transport.Identity{} // no streams
			}
			id := n.identity.Load()
			return transport.Identity{Cluster: id.ClusterID, Node: id.Node}
		},
		InstanceID:      n.instanceID,
		Listener:        ln,
		Handler:         n.router,
		HandleInline:    n.answerInline,
		HandleAsync:     n.router.BeginRequest,
		OnRaft:          func(_ ring.NodeID, batch []wire.RaftMessage) { n.executor.Deliver(batch) },
		OnLeaders:       n.router.LearnAnnounced,
		OnPeer:          n.onPeer,
		OnDuplicateNode: n.duplicates.streamRefused,
		Adopt:           n.upgrades.adopt,
		Logger:          n.logger,
		Dial:            n.cfg.dial,

		StallTimeout: n.cfg.stallTimeout,
		// Beside the entries of the writes that this node leads, a stream carries those that it passes on.
		MaxQueueBytes: min(2*n.memory.QueueBytes, 64<<20), Answers: n.memory.Peers,
	})
	return err
}

func (n *Node) newFormation() (*formation.Formation, error) {
	return formation.New(formation.Config{
		DataDir: n.cfg.DataDir, StartTime: n.startTime,
		Name: n.cfg.Name, Expect: n.cfg.Expect, Join: n.cfg.Join, Partitions: n.cfg.Partitions, Replicas: n.cfg.Replicas,
		Identity: n.identity.Load, JoinRequest: n.joinRequest,
		Members:    func() []gossip.Member { return n.gossip.Members() },
		GossipAddr: func() string { return n.gossip.Addr() },
		OwnAddr:    n.gossipAddr,
		Client:     n.peers.Client(),
		Fail:       n.fail, Logger: n.logger,
	}, n.identity.Load().Member())
}

func (n *Node) newSnapshots() *transfer.Service {
	n.files = transfer.NewDir(datadir.Snapshots(n.cfg.DataDir), n.space.Usage)
	return transfer.New(transfer.Config{
		Context: n.ctx, Go: n.tasks.Go, Files: n.files, Memory: n.memory.Peers,
		StallTimeout: n.cfg.stallTimeout, BytesPerSecond: n.cfg.CopyBytesPerSecond, Client: n.peers.Client(), ClientWithin: n.peers.ClientWithin, Addr: n.addrOf,
		Member: n.isMember, ClusterID: n.ClusterID,
		LedElsewhere: func(p ring.PartitionID) ring.NodeID {
			if leader := n.router.Leader(p); leader != n.self() {
				return leader
			}
			return 0
		},
		LeaderView: n.viewToCopy,
		Install: func(p ring.PartitionID, m *raftpb.Message, f transfer.File) error {
			if !n.executor.Do(func(w *worker.Worker) { w.DeliverSnapshot(p, m, f) }) {
				return ErrClosed
			}
			return nil
		},
		ReportCorrupt: func(p ring.PartitionID, err error) { n.scrubber.Report(p, err) },
		Logger:        n.logger,
	})
}

// viewToCopy returns the state of p for a member whose replica is damaged. A healthy replica gives it if it leads or knows no leader.
func (n *Node) viewToCopy(ctx context.Context, p ring.PartitionID) (engine.View, error) {
	leader, err := executor.Ask(ctx, n.executor, func(w *worker.Worker) ring.NodeID { return w.Leader(p) })
	if err == nil && leader != 0 {
		_, err = n.executor.ConfirmRead(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	if n.executor.Damaged(p) {
		return nil, fmt.Errorf("this replica of partition %d is damaged as well", p)
	}
	v := n.engine.View()
	if _, err := executor.ReplicaMeta(v, p); err != nil {
		v.Close()
		return nil, err
	}
	return v, nil
}

// addrOf returns the address of a member's peer port: that of the stream to it, which follows a node that moves.
func (n *Node) addrOf(id ring.NodeID) (string, error) {
	for _, p := range n.peers.Peers() {
		if p.ID == id {
			return p.Addr, nil
		}
	}
	if s := n.router.State(); s != nil {
		if m, ok := s.Node(id); ok {
			return m.Peer, nil
		}
	}
	return "", fmt.Errorf("node %d is no member", id)
}

// openGossip begins to look for other nodes and to be seen by them.
func (n *Node) openGossip() error {
	g, err := gossip.Start(gossip.Config{
		Bind:        n.cfg.Gossip,
		Keys:        n.cfg.GossipKeys,
		AcceptPlain: n.cfg.AcceptPlain, SendPlain: n.cfg.SendPlain,
		Advertise:  n.cfg.Advertise,
		Join:       n.cfg.Join,
		KnownAddrs: n.addresses.gossipAddrs,
		Meta:       n.gossipMeta,
		Network:    machine.PartsOf(n.cfg.Machine).Network,
		Logger:     n.logger,
	})
	if err != nil {
		return fmt.Errorf("listen for gossip (--gossip): %w", err)
	}
	n.gossip = g
	return nil
}

func (n *Node) gossipMeta() gossip.Meta {
	id := n.identity.Load()
	m := gossip.Meta{Node: id.Node, HTTP: n.cfg.reachableHTTP(), Peer: n.peerAddr(), Name: id.Name}
	m.LowDisk, m.FullDisk = n.disk.Usage() > worker.Normal, n.disk.Usage() == worker.Full
	m.UUID = parseUUID(id.UUID)
	if id.ClusterID != "" {
		m.Cluster = parseUUID(id.ClusterID)
	}
	if n.cfg.Security != nil {
		m.Security = n.cfg.Security()
	}
	if s := n.router.State(); s != nil {
		m.Epoch = uint64(s.Epoch)
	}
	return m
}

// gossipAddr is this node's gossip address as --join would name it.
func (n *Node) gossipAddr() string {
	_, port, err := net.SplitHostPort(n.gossip.Addr())
	if err != nil {
		return n.gossip.Addr()
	}
	host, _, err := net.SplitHostPort(n.cfg.Gossip)
	if err != nil {
		return n.gossip.Addr()
	}
	return n.cfg.reachable(net.JoinHostPort(host, port))
}
