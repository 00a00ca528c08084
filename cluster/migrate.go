package cluster

import (
	"context"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/members/migration"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Migrate converts a data directory that Start refuses with a *migration.NeededError, and does nothing to any other. It waits while a
// member with an older build answers. If ctx ends meanwhile, the directory is unchanged.
func Migrate(ctx context.Context, cfg Config) error {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return err
	}
	id, err := datadir.Load(cfg.DataDir, cfg.Name)
	if err != nil || !id.Member() {
		return err
	}
	me := gossip.Meta{
		Cluster: membership.GossipUUID(id.ClusterID), UUID: membership.GossipUUID(id.UUID), Node: id.Node, Name: id.Name,
		HTTP: cfg.reachableHTTP(), Peer: cfg.reachable(cfg.Peer),
	}
	err = migration.Run(ctx, migration.Config{
		Dir: cfg.DataDir, Identity: id, Logger: cfg.Logger,
		LogFS: cfg.LogFS, Log: raftlog.Options{SegmentBytes: cfg.logSegment(), MustExist: true},
		Peers:  transport.Config{TLS: cfg.PeerTLS, SendPlain: cfg.SendPlain, Dial: cfg.dial},
		Gossip: cfg.gossipConfig(func() gossip.Meta { return me }),
	})
	return explainOpen(err, cfg.DataDir)
}
