package cluster

import (
	"context"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/members/migration"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Migrate converts a data directory that Start refuses with a *migration.NeededError, and does nothing to any other. It waits while a
// member with an older build answers. If ctx ends meanwhile, the directory is unchanged.
func Migrate(ctx context.Context, cfg Config) error {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return err
	}
	proc, err := local.Open(cfg.DataDir, cfg.Name, cfg.Logger) // it refuses what a start would refuse
	if err != nil {
		return err
	}
	defer proc.Stop(nil)
	id := *proc.Identity()
	if !id.Member() {
		return nil
	}
	me := gossip.Meta{
		Cluster: membership.GossipUUID(id.ClusterID), UUID: membership.GossipUUID(id.UUID), Node: id.Node, Name: id.Name,
		HTTP: cfg.reachableHTTP(), Peer: cfg.reachable(cfg.Peer),
	}
	err = migration.Run(ctx, migration.Config{
		Dir: cfg.DataDir, Identity: id, Logger: cfg.Logger,
		LogFS: cfg.LogFS, Log: raftlog.Options{SegmentBytes: cfg.logSegment(), MustExist: true},
		Peers:  cfg.probeConfig(),
		Gossip: cfg.gossipConfig(func() gossip.Meta { return me }),
	})
	return explainOpen(err, cfg.DataDir)
}

// checkOthersFollow refuses to start on a converted directory beside members with an older build.
func (n *Node) checkOthersFollow() error {
	v := n.engine.View()
	defer v.Close()
	return migration.CheckOthersFollow(n.ctx, v, n.cfg.probeConfig())
}

// probeConfig says how a node without a transport dials the others.
func (c Config) probeConfig() transport.Config {
	return transport.Config{TLS: c.PeerTLS, SendPlain: c.SendPlain, Dial: c.dial}
}
